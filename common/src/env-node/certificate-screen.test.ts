import assert from "node:assert/strict";
import { X509Certificate, createPublicKey, generateKeyPairSync, type KeyObject } from "node:crypto";
import { once } from "node:events";
import type { AddressInfo } from "node:net";
import { connect, createServer, type ConnectionOptions, type Server } from "node:tls";
import { readInTurns } from "./read-turns.js";

function der(tag: number, ...parts: readonly (Buffer | string)[]): Buffer {
  const body = Buffer.concat(parts.map((part) => (typeof part === "string" ? Buffer.from(part, "hex") : part)));
  const { length } = body;
  return Buffer.concat([Buffer.from(length < 128 ? [tag, length] : [tag, 0x82, length >> 8, length & 255]), body]);
}

/** A certificate for a key, as PEM. Nobody here checks its signature. */
function certificateFor(key: KeyObject, signatureBytes = 64): string {
  const [algorithm, name, time] = [der(0x30, "06032b6570"), der(0x30), der(0x17, Buffer.from("490101000000Z"))];
  const info = key.export({ type: "spki", format: "der" });
  const signed = der(0x30, "a003020102020101", algorithm, name, der(0x30, time, time), name, info);
  return new X509Certificate(der(0x30, signed, algorithm, der(0x03, Buffer.alloc(1 + signatureBytes)))).toString();
}

const curve = (namedCurve: string, paramEncoding: "named" | "explicit" = "named") =>
  certificateFor(generateKeyPairSync("ec", { namedCurve, paramEncoding }).publicKey);

function rsa(modulusBytes: number, exponentBytes: number): string {
  const ones = (bytes: number) => Buffer.alloc(bytes, 255).toString("base64url");
  const [n, e] = [ones(modulusBytes), ones(exponentBytes)];
  return certificateFor(createPublicKey({ key: { kty: "RSA", n, e }, format: "jwk" }));
}

describe("the screening of a client's certificates", () => {
  const { publicKey, privateKey } = generateKeyPairSync("ed25519");
  const own = { cert: certificateFor(publicKey), key: privateKey.export({ type: "pkcs8", format: "pem" }) };
  const asked = { requestCert: true, rejectUnauthorized: false, ecdhCurve: "X25519" };
  let server: Server;
  let refusal: string;

  beforeEach(async () => {
    refusal = "";
    server = createServer({ ...own, ...asked }, (socket) => socket.end("served"));
    readInTurns(
      server,
      () => "",
      (_, why) => (refusal = why),
    );
    await once(server.listen(0, "127.0.0.1"), "listening");
  });
  afterEach(() => void server.close());

  /** Shows `chain` behind its own certificate, in small records. */
  async function show(chain: string, options: ConnectionOptions = {}) {
    const { port } = server.address() as AddressInfo;
    const cert = own.cert + chain;
    const socket = connect({ ...own, cert, ...options, port, host: "127.0.0.1", rejectUnauthorized: false });
    const seen: { answer: string; session?: Buffer; isResumed?: boolean } = { answer: "" };
    socket.setMaxSendFragment(512);
    socket.on("secureConnect", () => (seen.isResumed = socket.isSessionReused()));
    socket.on("data", (bytes) => (seen.answer += String(bytes))).on("session", (session) => (seen.session = session));
    await new Promise((resolve) => socket.on("error", () => undefined).on("close", resolve));
    return seen;
  }

  for (const ciphers of ["TLS_AES_256_GCM_SHA384", "TLS_AES_128_GCM_SHA256", "TLS_CHACHA20_POLY1305_SHA256"]) {
    it(`passes the usual keys under ${ciphers}`, async () => {
      const chain = curve("P-256") + curve("P-384") + curve("P-521") + rsa(256, 3) + rsa(1_024, 4);
      assert.deepEqual([(await show(chain, { ciphers })).answer, refusal], ["served", ""]);
    });
  }

  it("passes a second hello, and a session that is resumed", async () => {
    const { session } = await show("", { ecdhCurve: "P-384:X25519" });
    const { answer, isResumed } = await show("", { session });
    assert.deepEqual([answer, isResumed], ["served", true]);
  });

  for (const [what, chain, why] of [
    ["a curve that is spelled out", () => curve("P-256", "explicit"), /a key that is not/],
    ["a rare curve", () => curve("secp256k1"), /a key that is not/],
    ["a long exponent", () => rsa(384, 380), /an RSA key/],
    ["a long modulus", () => rsa(2_048, 3), /an RSA key/],
    ["seven certificates", () => own.cert.repeat(6), /a chain of over 6/],
    ["20 KB", () => certificateFor(publicKey, 20_000), /bytes of certificates/],
  ] as const) {
    it(`refuses ${what}`, async () => {
      assert.equal((await show(chain())).answer, "");
      assert.match(refusal, why);
    });
  }
});
