import assert from "node:assert/strict";
import { X509Certificate, constants, createCipheriv, generateKeyPairSync } from "node:crypto";
import { once } from "node:events";
import { connect as connectTcp, type Socket } from "node:net";
import { Duplex } from "node:stream";
import { connect, createServer, type ConnectionOptions, type Server } from "node:tls";
import { listenOnLoopback } from "@rhea/testkit";
import { HandshakeFilter, FILTERED_TLS, expandLabel } from "./handshake-filter.js";
import { throttleTlsReads } from "./read-throttle.js";
import { certificate, holder, type Holder } from "../testing/certificates.js";

const curve = (namedCurve: string) => generateKeyPairSync("ec", { namedCurve });

describe("the filtering of a client's certificates", () => {
  const [root, middle, client, stranger] = [holder("root"), holder("middle"), holder("client"), holder("stranger")];
  const key = client.keys.privateKey.export({ type: "pkcs8", format: "pem" });
  const leaf = (issuer: Holder) => certificate(client, issuer, Buffer.alloc(0));
  const trusted = [stranger, root].map((ca) => new X509Certificate(certificate({ ...root, name: ca.name }, root)));
  let server: Server;
  let port: number;
  let refusal: string;

  beforeEach(async () => {
    refusal = "";
    const asked = { ...FILTERED_TLS, requestCert: true, rejectUnauthorized: false, ecdhCurve: "X25519" };
    server = createServer({ key, cert: leaf(root), ...asked }, (socket) => socket.end("served"));
    throttleTlsReads(server, { trusted: () => trusted, ownerOf: () => "", onRefused: (_, why) => (refusal = why) });
    port = await listenOnLoopback(server);
  });
  afterEach(() => void server.close());

  /** In small records. */
  async function show(cert: string, options: ConnectionOptions = {}) {
    const socket = connect({ key, cert, ...options, port, host: "127.0.0.1", rejectUnauthorized: false });
    const seen: { answer: string; session?: Buffer; isResumed?: boolean } = { answer: "" };
    socket.setMaxSendFragment(512);
    socket.on("secureConnect", () => (seen.isResumed = socket.isSessionReused()));
    socket.on("data", (bytes) => (seen.answer += String(bytes))).on("session", (session) => (seen.session = session));
    await new Promise((resolve) => socket.on("error", () => undefined).on("close", resolve));
    return seen;
  }

  for (const ciphers of ["TLS_AES_256_GCM_SHA384", "TLS_AES_128_GCM_SHA256"]) {
    it(`passes a chain up to its root under ${ciphers}`, async () => {
      const chain = leaf(middle) + certificate(middle, root) + certificate(root, root);
      assert.deepEqual([(await show(chain, { ciphers })).answer, refusal], ["served", ""]);
    });
  }

  it("passes the usual kinds of signature @slow", async function () {
    this.timeout(20_000);
    const rsa = generateKeyPairSync("rsa", { modulusLength: 2_048 });
    for (const kind of [
      { keys: curve("P-256"), digest: "sha256" },
      { keys: curve("P-384"), digest: "sha384" },
      { keys: rsa, digest: "sha512" },
      { keys: rsa, digest: "sha256", padding: constants.RSA_PKCS1_PSS_PADDING },
    ]) {
      const ca = { ...middle, ...kind };
      assert.deepEqual([(await show(leaf(ca) + certificate(ca, root))).answer, refusal], ["served", ""]);
    }
  });

  it("lets OpenSSL choose no suite that it does not read", async () => {
    const { isResumed } = await show(leaf(root), { ciphers: "TLS_CHACHA20_POLY1305_SHA256" });
    assert.deepEqual([isResumed, refusal], [undefined, ""]);
  });

  it("passes a second hello, and resumes no session", async () => {
    const { session } = await show(leaf(root), { ecdhCurve: "P-384:X25519" });
    const { answer, isResumed } = await show(leaf(root), { session });
    assert.deepEqual([answer, isResumed], ["served", false]);
  });

  it("refuses a hello that is long, has a long list or offers early data, in whatever records it comes", () => {
    const vector = (lengthBytes: number, hex: string) =>
      (hex.length / 2).toString(16).padStart(2 * lengthBytes, "0") + hex;
    const screened = (extensions: string) => () => {
      const hello = `01${vector(3, `0303${"00".repeat(32)}00000213010100${vector(2, extensions)}`)}`;
      const records = [hello.slice(0, 6), hello.slice(6)].map((part) => `160301${vector(2, part)}`);
      return new HandshakeFilter(trusted).inspect(Buffer.from(records.join(""), "hex"));
    };
    assert.equal(screened("002b0003020304")(), false);
    assert.throws(screened("002b0003020304002a0000"), /early data/);
    assert.equal(screened(`0033${vector(2, "00".repeat(2_000))}`)(), false);
    for (const type of ["000d", "0032", "000a"])
      assert.throws(screened(`${type}${vector(2, "0403".repeat(201))}`), /a list of over 400 bytes/);
    assert.throws(screened(`0015${vector(2, "00".repeat(9_000))}`), /bytes of a hello/);
  });

  it("refuses a hello of SSL 2, whose length it would misread", () => {
    assert.throws(() => new HandshakeFilter(trusted).inspect(Buffer.from("8003010000", "hex")), /SSL 2/);
  });

  it("refuses a handshake that comes in tiny records, of whatever kind", () => {
    const hello = "1603010004" + "01001000";
    for (const record of ["160301000100", "140301000101", "15030100020100"]) {
      const bytes = Buffer.from(hello + record.repeat(80), "hex");
      assert.throws(() => new HandshakeFilter(trusted).inspect(bytes), /over 80 records/);
    }
  });

  for (const [what, chain, why] of [
    ["a home-made CA", leaf(middle) + certificate(middle, middle), /no trusted CA/],
    ["a signer that only has a CA's name", leaf(stranger), /no trusted CA/],
    ["a home-made certificate behind a good one", leaf(root) + certificate(middle, middle), /no trusted CA/],
    ["what a client has signed", leaf(root) + certificate(middle, client), /no trusted CA/],
    ["seven certificates", leaf(root).repeat(7), /a chain of over 6/],
    ["20 KB", certificate({ ...client, name: "x".repeat(20_000) }, root), /bytes of certificates/],
  ] as const) {
    it(`refuses ${what}`, async () => {
      assert.equal((await show(chain)).answer, "");
      assert.match(refusal, why);
    });
  }
});

describe("a client behind the filter", () => {
  const [root, client] = [holder("root"), holder("client")];
  const own = { key: client.keys.privateKey.export({ type: "pkcs8", format: "pem" }), cert: certificate(client, root) };

  /** KeyUpdate messages, each under the key that the one before has asked for (RFC 8446, section 4.6.3). */
  function* keyUpdates(first: Buffer, count: number): Generator<Buffer> {
    const header = Buffer.from("1703030016", "hex");
    for (let [secret, i] = [first, 0]; i < count; i++) {
      const cipher = createCipheriv(
        "aes-128-gcm",
        expandLabel("sha256", secret, "key", 16),
        expandLabel("sha256", secret, "iv", 12),
      );
      yield Buffer.concat([
        header,
        cipher.setAAD(header).update("180000010116", "hex"),
        cipher.final(),
        cipher.getAuthTag(),
      ]);
      secret = expandLabel("sha256", secret, "traffic upd", 32);
    }
  }

  let server: Server;
  let port: number;
  beforeEach(async () => {
    const asked = { ...FILTERED_TLS, requestCert: true, rejectUnauthorized: false, allowHalfOpen: true };
    server = createServer({ ...own, ...asked });
    const trusted = [new X509Certificate(certificate(root, root))];
    throttleTlsReads(server, { trusted: () => trusted, ownerOf: () => "", onRefused: (_, why) => assert.fail(why) });
    port = await listenOnLoopback(server);
  });
  afterEach(() => void server.close());

  it("loses its connection after its close_notify", async () => {
    const socket = connect({ ...own, port, host: "127.0.0.1", rejectUnauthorized: false });
    socket.on("error", () => undefined);
    const [secured] = (await once(server, "secureConnection")) as [Socket];
    socket.end();
    await once(secured.resume(), "close");
  });

  it("loses its connection if it asks for new keys and reads nothing @slow", async () => {
    const accepted = once(server, "connection");
    const wire = connectTcp(port, "127.0.0.1").on("error", () => undefined);
    const socket = Duplex.from({ readable: wire, writable: wire } as never).on("error", () => undefined);
    let secret = "";
    connect({ ...own, socket, ciphers: "TLS_AES_128_GCM_SHA256", rejectUnauthorized: false })
      .on("keylog", (line) => (secret = /^CLIENT_TRAFFIC_SECRET_0 \w+ (\w+)/.exec(String(line))?.[1] ?? secret))
      .on("error", () => undefined);
    const [secured] = (await once(server, "secureConnection")) as [Socket];
    const [raw] = (await accepted) as [Socket];
    raw.cork(); // as if the kernel took no more
    secured.resume().write("unread");
    wire.write(Buffer.concat([...keyUpdates(Buffer.from(secret, "hex"), 4_000)]));
    await once(raw, "close");
  });
});
