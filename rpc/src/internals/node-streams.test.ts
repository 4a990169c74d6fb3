import assert from "node:assert/strict";
import { once } from "node:events";
import { connect, createServer, type AddressInfo, type Socket } from "node:net";
import { Duplex } from "node:stream";
import { TLSSocket, connect as connectTls } from "node:tls";
import { certificate, holder } from "../testing/certificates.js";
import { dropDataOnceDestroyed, setReadableHighWaterMark, transportOf, writesOf } from "./node-streams.js";

describe("private fields of Node's sockets", () => {
  let client: Socket;
  let accepted: Socket;
  beforeEach(async () => {
    const server = createServer().listen(0, "127.0.0.1");
    await once(server, "listening");
    client = connect((server.address() as AddressInfo).port, "127.0.0.1");
    [accepted] = (await once(server, "connection")) as [Socket];
    server.close();
  });
  afterEach(() => {
    client.destroy();
    accepted.destroy();
  });

  it("count sent and queued bytes", () => {
    accepted.write("abc");
    assert.deepEqual(writesOf(accepted), { sent: 3, unsent: 0 });
    accepted.write(Buffer.alloc(64 << 20));
    const { sent, unsent } = writesOf(accepted);
    assert.ok(unsent > 0);
    assert.equal(sent + unsent, 3 + (64 << 20));
  });

  it("lead from a TLS socket to the stream that it wraps", () => {
    const transport = new Duplex({ read: () => undefined });
    const socket = new TLSSocket(transport, { isServer: true });
    assert.equal(transportOf(socket), transport);
    socket.destroy();
  });

  it("set a TLS socket's high-water mark", () => {
    const socket = new TLSSocket(accepted, { isServer: true });
    setReadableHighWaterMark(socket, 1);
    assert.equal(socket.readableHighWaterMark, 1);
    assert.equal(socket.push("a"), false);
  });

  it("deliver decrypted data through onread, until the socket is destroyed", async () => {
    const own = holder("server");
    const key = own.keys.privateKey.export({ type: "pkcs8", format: "pem" });
    const socket = new TLSSocket(accepted, { isServer: true, key, cert: certificate(own, own) });
    const handle = Reflect.get(socket, "_handle") as { onread: (bytes: unknown) => unknown };
    const { onread } = handle;
    let reads = 0;
    handle.onread = (bytes) => {
      reads++;
      return onread.call(handle, bytes);
    };
    dropDataOnceDestroyed(socket);
    connectTls({ socket: client, rejectUnauthorized: false }).write("a");
    assert.deepEqual(await once(socket, "data"), [Buffer.from("a")]);
    assert.equal(reads, 1);
    socket.destroy();
    handle.onread(new ArrayBuffer(1));
    assert.equal(reads, 1);
  });
});
