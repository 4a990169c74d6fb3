/** The hostile tenant of `npm run bench -- etcd`. A process of its own, so that its work does not delay the other tenant's client. */
import { randomBytes } from "node:crypto";
import { Connection, below } from "../e2e/harness/etcd-connection.js";
import type { Orders } from "./etcd/neighbour.js";
import { number } from "./report.js";

const VALUE_BYTES = 10_000;
const LISTS = 4;
const WRITERS = { most: 256, bytes: 16 << 20 } as const;
const PER_STREAM = 1_000;

const { endpoint, keyspace, watchers, listMb, putBytes } = JSON.parse(process.argv[2] ?? "") as Orders;
const connect = () => new Connection(endpoint, keyspace);
const done = { listedBytes: 0, puts: 0, beginMs: 0 };
const refusals = new Map<string, number>();

async function repeat(call: () => Promise<unknown>): Promise<never> {
  const note = (message: string) => refusals.set(message, (refusals.get(message) ?? 0) + 1);
  for (;;) await call().catch((error: unknown) => note((error as Error).message));
}

async function fill(): Promise<string> {
  const connection = connect();
  for (let at = 0; at < (listMb * 1e6) / VALUE_BYTES; at += 20) {
    const keys = Array.from({ length: 20 }, (_, i) => `listed/${at + i}`);
    await Promise.all(keys.map((key) => connection.put(key, randomBytes(VALUE_BYTES))));
  }
  return "filled";
}

/** Every watcher gets every write. */
async function attack(): Promise<string> {
  for (let left = watchers; left > 0; left -= PER_STREAM)
    await connect().watch(below("written"), Math.min(left, PER_STREAM));
  done.beginMs = performance.now();
  for (const lister of Array.from({ length: LISTS }, connect))
    void repeat(() => lister.list("listed", (bytes) => (done.listedBytes += bytes)));
  const [writer, value] = [connect(), randomBytes(putBytes)];
  for (let i = 0; i < Math.min(WRITERS.most, WRITERS.bytes / putBytes); i++)
    void repeat(() => writer.put(`written/${i}`, value).then(() => done.puts++));
  return "attacking";
}

function report(): Promise<string> {
  const seconds = (performance.now() - done.beginMs) / 1000;
  const rates = `${number(done.listedBytes / 1e6 / seconds)} MB/s of lists, ${number(done.puts / seconds)} puts/s`;
  const refused = [...refusals].map(([message, count]) => `; ${number(count)} times "${message}"`).join("");
  return Promise.resolve(`${number(watchers)} watchers, ${rates}${refused}`);
}

const steps = { fill, attack, report };
process.on("message", (word: keyof typeof steps) => void steps[word]().then((answer) => process.send?.(answer)));
process.on("disconnect", () => process.exit());
