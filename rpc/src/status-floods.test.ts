import assert from "node:assert/strict";
import { once } from "node:events";
import { connect } from "node:net";
import { startStatusServer } from "./status-server.js";

describe("a status port that is flooded", () => {
  let server: Awaited<ReturnType<typeof startStatusServer>>;
  let made = 0;
  beforeEach(async () => {
    made = 0;
    server = await startStatusServer({
      address: "127.0.0.1:0",
      routes: { "/metrics": () => ({ status: 200, body: String(++made) }) },
    });
  });
  afterEach(() => server.close());

  async function open(localAddress = "127.0.0.1") {
    const socket = connect({ host: "127.0.0.1", port: Number(server.address.split(":")[1]), localAddress });
    await once(socket, "connect");
    return { socket, closed: new Promise((resolve) => socket.on("error", resolve).on("close", resolve).resume()) };
  }

  const onLinux = process.platform === "linux" ? it : it.skip;
  onLinux("closes the oldest connections of who has most, and serves others (needs 127.0.0.2) @slow", async () => {
    const other = await open("127.0.0.2");
    const flood = [];
    for (let i = 0; i < 200; i++) flood.push(await open());
    await Promise.all(flood.slice(0, 70).map(({ closed }) => closed));
    assert.equal((await fetch(`http://${server.address}/metrics`)).status, 200);
    assert.ok(!other.socket.destroyed);
  });

  it("makes one page for a thousand requests that come at once, and hangs up", async () => {
    const { socket, closed } = await open();
    socket.write("GET /metrics HTTP/1.1\r\nHost: x\r\n\r\n".repeat(1_000));
    await closed;
    assert.equal(made, 1);
  });

  it("makes no page for a long query", async () => {
    assert.equal((await fetch(`http://${server.address}/metrics?${"%ff=%ff&".repeat(100)}`)).status, 414);
    assert.equal(made, 0);
  });

  it("answers 400 to a path that is none", async () => {
    assert.equal((await fetch(`http://${server.address}//`)).status, 400);
  });
});
