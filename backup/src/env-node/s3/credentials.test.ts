import assert from "node:assert/strict";
import { writeFileSync } from "node:fs";
import type { RequestListener } from "node:http";
import { text } from "node:stream/consumers";
import { folderPerTest } from "@rhea/testkit";
import { openObjectStore } from "../open-object-store.js";
import { credentialsProvider } from "./credentials.js";
import type { S3Options } from "./s3-store.js";
import type { Variables } from "./settings.js";
import { errorXml, reply, serversPerTest } from "./testing/servers.js";

const provider = (env: Variables) => credentialsProvider(env, "us-east-1", {});
const inMinutes = (minutes: number) => new Date(Date.now() + minutes * 60_000).toISOString();

/** Its session token echoes the request. */
function sts(minutes: number): RequestListener {
  return (request, response) => {
    void text(request).then((body) => {
      const form = new URLSearchParams(body);
      response.end(`<AssumeRoleWithWebIdentityResponse><AssumeRoleWithWebIdentityResult><Credentials>
        <AccessKeyId>id</AccessKeyId><SecretAccessKey>secret</SecretAccessKey><Expiration>${inMinutes(minutes)}</Expiration>
        <SessionToken>${form.get("RoleArn")!} ${form.get("WebIdentityToken")!}</SessionToken>
      </Credentials></AssumeRoleWithWebIdentityResult></AssumeRoleWithWebIdentityResponse>`);
    });
  };
}

describe("S3 credentials", () => {
  const serve = serversPerTest();
  const at = folderPerTest();
  const webIdentity = async (...handlers: RequestListener[]) => ({
    AWS_ROLE_ARN: "role",
    AWS_WEB_IDENTITY_TOKEN_FILE: at("token"),
    AWS_ENDPOINT_URL_STS: await serve(...handlers),
  });
  /** The result returns the session token with which a request to S3 was signed. */
  const sessionTokens = async (env: Variables, options?: S3Options) => {
    const s3Endpoint = await serve(({ headers }, response) => response.end(headers["x-amz-security-token"]));
    const store = openObjectStore("s3://b", { env, s3Endpoint, backoffMs: 0, ...options });
    return async () => String(await store.get("a"));
  };
  const stsRefusal = (code: string) => reply(400, `<ErrorResponse>${errorXml(code)}</ErrorResponse>`);
  beforeEach(() => writeFileSync(at("token"), "first\n"));

  it("are the explicit keys if set, without final newlines", async () => {
    const keys = { AWS_ACCESS_KEY_ID: "a\n", AWS_SECRET_ACCESS_KEY: "b\r\n", AWS_SESSION_TOKEN: "c" };
    assert.deepEqual(await provider({ ...(await webIdentity(sts(60))), ...keys })(), {
      accessKeyId: "a",
      secretAccessKey: "b",
      sessionToken: "c",
    });
  });

  it("are refused at once if absent, incomplete or malformed", () => {
    assert.throws(() => provider({}), /no S3 credentials/);
    assert.throws(() => provider({ AWS_ACCESS_KEY_ID: "a" }), /AWS_SECRET_ACCESS_KEY is not/);
    assert.throws(() => provider({ AWS_ROLE_ARN: "a" }), /AWS_WEB_IDENTITY_TOKEN_FILE is not/);
    assert.throws(() => provider({ AWS_ACCESS_KEY_ID: "a\nb", AWS_SECRET_ACCESS_KEY: "c" }), /line break/);
  });

  it("are fetched once for concurrent and later requests", async () => {
    let logins = 0;
    const get = await sessionTokens(
      await webIdentity((request, response) => {
        logins++;
        sts(60)(request, response);
      }),
    );
    assert.deepEqual([...(await Promise.all([get(), get()])), await get()], Array(3).fill("role first"));
    assert.equal(logins, 1);
  });

  it("are refreshed near expiry, with the rotated token", async () => {
    const get = await sessionTokens(await webIdentity(sts(4)));
    assert.equal(await get(), "role first");
    writeFileSync(at("token"), "second");
    assert.equal(await get(), "role second");
  });

  it("are requested again after temporary errors of STS", async () => {
    const faults = ["InvalidIdentityToken", "IDPCommunicationError", "Throttling"].map(stsRefusal);
    const get = await sessionTokens(await webIdentity(...faults, reply(502, "<html"), sts(60)));
    assert.equal(await get(), "role first");
  });

  it("are denied if STS refuses the role once, or the token every time", async () => {
    for (const handlers of [[stsRefusal("AccessDenied"), sts(60)], [stsRefusal("InvalidIdentityToken")]]) {
      const get = await sessionTokens(await webIdentity(...handlers));
      await assert.rejects(get(), { code: "PERMISSION_DENIED", message: /STS.*from the server/ });
    }
  });

  it("are not quoted from a malformed response", async () => {
    for (const body of ["secret", "<a>secret</a>", '{"Token":"secret"}']) {
      const container = { AWS_CONTAINER_CREDENTIALS_FULL_URI: await serve(reply(200, body)) };
      for (const env of [container, await webIdentity(reply(200, body))])
        await assert.rejects(provider(env)(), { code: "INVALID_CONFIG", message: /^(?!.*secret).*lacks the keys/ });
    }
  });

  it("are unavailable if the container endpoint stalls within its response", async () => {
    const url = await serve((_request, response) => response.write("{"));
    const get = await sessionTokens({ AWS_CONTAINER_CREDENTIALS_FULL_URI: url }, { idleTimeoutMs: 15 });
    await assert.rejects(get(), { code: "UNAVAILABLE", message: /8 attempts.*container/ });
  });

  it("survive a failed refresh until they expire", async () => {
    const get = provider(await webIdentity(sts(4), reply(500), sts(-1), stsRefusal("InvalidIdentityToken")));
    assert.equal(await get(), await get());
    await get();
    await assert.rejects(get(), { code: "PERMISSION_DENIED", message: /STS.*InvalidIdentityToken/ });
  });

  it("come from a container endpoint after a retry, and sign requests", async () => {
    const env = {
      AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE: at("token"),
      AWS_CONTAINER_CREDENTIALS_FULL_URI: await serve(reply(503), ({ headers }, response) => {
        response.end(
          JSON.stringify({
            AccessKeyId: "pod",
            SecretAccessKey: "s",
            Token: headers.authorization,
            Expiration: inMinutes(60),
          }),
        );
      }),
      AWS_ENDPOINT_URL: await serve(({ headers }, response) =>
        response.end([headers["x-amz-security-token"], headers.authorization].join()),
      ),
    };
    const echo = await openObjectStore("s3://b", { env, backoffMs: 0 }).get("a");
    assert.match(String(echo), /^first,AWS4-HMAC-SHA256 Credential=pod\/.*x-amz-security-token/);
  });
});
