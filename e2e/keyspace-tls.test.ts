/** Keyspaces on real processes under TLS, where a tenant is known by its CA. */
import assert from "node:assert/strict";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { connect, type ClientHttp2Session, type IncomingHttpHeaders } from "node:http2";
import type { Admin } from "@rhea/client";
import { encodeRequest, pathOf, type Name, type Request } from "@rhea/etcd/testing";
import { until } from "./harness/process.js";
import { newTenantCa } from "./harness/tenant-ca.js";
import { TlsCluster } from "./harness/tls-cluster.js";

const STORE = "store-0";
/** At a signal, a store holds memory that nothing counts, until the next. Its pages are never touched. */
const LEAK = `process.on("SIGWINCH", () => { globalThis.leak = globalThis.leak ? null : new ArrayBuffer(2 ** 30); gc() })`;
const PATIENT = { timeoutMs: 60_000 };

/** `ended` resolves to gRPC's code and text, or to HTTP/2's error. */
function begin<N extends Name>(session: ClientHttp2Session, name: N, request: Request<N>) {
  const stream = session.request({ ":method": "POST", ":path": pathOf(name), "content-type": "application/grpc" });
  const message = Buffer.concat([Buffer.alloc(5), encodeRequest(name, request)]);
  message.writeUInt32BE(message.length - 5, 1);
  const ended = new Promise<string>((resolve) => {
    const onHeaders = ({ "grpc-status": code, "grpc-message": text = "" }: IncomingHttpHeaders) => {
      if (code !== undefined) resolve(`${String(code)} ${String(text)}`.trim());
    };
    stream.on("response", onHeaders).on("trailers", onHeaders);
    stream.on("error", (error: Error) => resolve(error.message)).on("close", () => resolve("closed"));
  });
  return { stream: stream.resume().end(message), ended };
}

const put = (session: ClientHttp2Session) => begin(session, "Put", { key: "k" }).ended;
const untilServed = (session: ClientHttp2Session) =>
  until("a put succeeds", async () => (await put(session)) === "0", 60_000);

describe("keyspaces under TLS @long", function () {
  this.timeout(120_000);
  let cluster: TlsCluster;
  let admin: Admin;

  async function tenant(name: string) {
    const { clientCas, client } = await newTenantCa(name);
    const url = (await admin.stores()).find(({ store }) => store?.name === STORE)?.store?.etcdUrl ?? "";
    const files = { ca: readFileSync((await cluster.certificate("client", name)).caFile), ...client };
    // A store may close the connections of a keyspace while it is short of memory.
    const attempt = async () => {
      const session = connect(url, files).on("error", () => undefined);
      if ((await put(session)) === "0") return session;
      session.destroy();
      return false;
    };
    const dial = () => until("a put on a new connection succeeds", attempt, 60_000);
    return { settings: { clientCas }, dial };
  }

  before(async () => {
    const nodeFlags = [
      "--max-old-space-size=256",
      "--expose-gc",
      `--import=data:text/javascript,${encodeURIComponent(LEAK)}`,
    ];
    cluster = new TlsCluster(nodeFlags, ["--etcd.address", "127.0.0.1:0"]);
    ({ admin } = await cluster.open());
  });
  after(() => cluster.close());

  it("end the idle connections of a CA that was replaced, and no others", async () => {
    const [old, fresh] = [await tenant("rotated"), await tenant("rotated")];
    const certificates = [old, fresh].flatMap(({ settings }) => settings.clientCas.certificates);
    const keyspace = await admin.keyspaces.create("rotated", { settings: { clientCas: { certificates } } }, PATIENT);
    const [lost, kept] = [await old.dial(), await fresh.dial()];
    await admin.keyspaces.configure(keyspace, fresh.settings, PATIENT);
    await until("the old connection is closed", async () => lost.destroyed, 60_000);
    await untilServed(kept);
  });

  it("lose their calls when memory runs short, if they are the heaviest", async () => {
    const open = async (name: string) => {
      const { settings, dial } = await tenant(name);
      await admin.keyspaces.create(name, { settings }, PATIENT);
      return dial;
    };
    const [dialHeavy, dialLight, store] = [await open("heavy"), await open("light"), cluster.processes.get(STORE)!];
    const [heavy, light] = [await dialHeavy(), await dialLight()];
    const watch = (session: ClientHttp2Session) => begin(session, "Watch", { createRequest: { key: "k" } });
    const [kept, lost] = [watch(light), Array.from({ length: 500 }, () => watch(heavy))];
    await Promise.all([kept, ...lost].map(({ stream }) => once(stream, "data")));

    store.kill("SIGWINCH");
    for (const { ended } of lost) assert.match(await ended, /^14 .* short of memory/);
    await store.says(/memory is short.*"keyspace":"heavy"/);
    await Promise.all([once(kept.stream, "data"), untilServed(light)]);
    store.kill("SIGWINCH");
    await dialHeavy();
  });
});
