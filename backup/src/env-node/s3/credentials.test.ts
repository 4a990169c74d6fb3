import assert from "node:assert/strict";
import { writeFileSync } from "node:fs";
import type { RequestListener } from "node:http";
import { text } from "node:stream/consumers";
import { folderPerTest } from "@rhea/testkit";
import { openObjectStore } from "../open-object-store.js";
import { credentialsProvider } from "./credentials.js";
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

  it("are fetched once for concurrent callers, and refreshed with the rotated token only near expiry", async () => {
    const get = provider(await webIdentity(sts(4), sts(60)));
    const [a, b] = await Promise.all([get(), get()]);
    assert.equal(a, b);
    for (const token of ["second", "third"]) {
      writeFileSync(at("token"), token);
      assert.equal((await get()).sessionToken, "role second");
    }
  });

  it("survive a failed refresh until they expire", async () => {
    const refusal = reply(400, `<ErrorResponse>${errorXml("InvalidIdentityToken")}</ErrorResponse>`);
    const get = provider(await webIdentity(sts(4), reply(500), sts(-1), refusal));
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
