/** etcd's own programs, of whichever version is on the PATH. */
import { execFile, spawn, type ChildProcess } from "node:child_process";
import { once } from "node:events";
import { promisify } from "node:util";
import { freeAddresses } from "./hand-cluster.js";
import { areInstalled, until } from "./process.js";

const hasEtcd = areInstalled("etcd", "etcdctl");
const running = new Map<ChildProcess, Promise<unknown>>();

/** As `it`, and skipped without etcd. */
export function itWithEtcd(name: string, test: () => Promise<void>): void {
  if (hasEtcd) it(name, test);
  else it.skip(`${name} (needs etcd and etcdctl)`);
}

async function output(program: string, args: readonly string[], input = ""): Promise<string> {
  const ended = promisify(execFile)(program, args, { maxBuffer: 1 << 28 });
  ended.child.stdin?.on("error", () => undefined).end(input);
  return (await ended).stdout;
}

/** Words are parted at blanks. */
export function etcdctl(url: string, line: string, input?: string): Promise<string> {
  return output(
    "etcdctl",
    ["--endpoints", url, "--dial-timeout=30s", "--command-timeout=30s", ...line.split(" ")],
    input,
  );
}

/** Before 3.5, etcdctl did its work. */
export function etcdutl(...args: readonly string[]): Promise<string> {
  return output(areInstalled("etcdutl") ? "etcdutl" : "etcdctl", args);
}

/** All keys, as etcdctl shows them in JSON, and the newest revision. */
export async function contentOf(
  url: string,
  revision = 0,
): Promise<{ revision: number; kvs: Record<string, unknown>[] }> {
  const text = await etcdctl(url, `get  --from-key --rev=${revision} -w json`);
  // A number would lose the last digits of a lease's id.
  const exact = text.replace(/"lease":(-?\d+)/g, '"lease":"$1"');
  const { header, kvs = [] } = JSON.parse(exact) as { header: { revision: number }; kvs?: Record<string, unknown>[] };
  return { revision: header.revision, kvs };
}

/** Starts one member, empty or restored from a snapshot file, and gives its URL. */
export async function startEtcd(dataDir: string, snapshot?: string): Promise<string> {
  const [url = "", peer = ""] = (await freeAddresses(2)).map((address) => `http://${address}`);
  const member = [
    `--data-dir=${dataDir}`,
    `--initial-cluster=default=${peer}`,
    `--initial-advertise-peer-urls=${peer}`,
  ];
  if (snapshot !== undefined) await etcdutl("snapshot", "restore", snapshot, ...member);
  const ports = [`--listen-client-urls=${url}`, `--advertise-client-urls=${url}`, `--listen-peer-urls=${peer}`];
  const haste = ["--heartbeat-interval=20", "--election-timeout=100", "--bcrypt-cost=4"];
  await startMember([...member, ...ports, ...haste]);
  return url;
}

export interface EtcdCluster {
  /** Each member's `host:port` for clients. */
  readonly addresses: readonly string[];
  /** Kills all members, and starts them again. */
  restart(): Promise<void>;
}

/** Starts an empty cluster with etcd's default settings, apart from `extraFlags`. */
export async function startEtcdCluster(
  folder: string,
  count: number,
  { program = "etcd", scheme = "http", extraFlags = [] as readonly string[] } = {},
): Promise<EtcdCluster> {
  const addresses = await freeAddresses(2 * count);
  const peers = addresses.splice(count).map((address) => `http://${address}`);
  const flags = peers.map((peer, at) => [
    `--name=m${at}`,
    `--data-dir=${folder}/m${at}`,
    `--initial-cluster=${peers.map((url, index) => `m${index}=${url}`).join()}`,
    ...["initial-advertise", "listen"].map((kind) => `--${kind}-peer-urls=${peer}`),
    ...["advertise", "listen"].map((kind) => `--${kind}-client-urls=${scheme}://${addresses[at] ?? ""}`),
    ...extraFlags,
  ]);
  const startAll = () => Promise.all(flags.map((own) => startMember(own, program)));
  let members = await startAll();
  return {
    addresses,
    async restart() {
      for (const member of members) member.kill("SIGKILL");
      for (const member of members) await running.get(member);
      members = await startAll();
    },
  };
}

async function startMember(flags: readonly string[], program = "etcd"): Promise<ChildProcess> {
  const child = spawn(program, flags, { stdio: ["ignore", "ignore", "pipe"] });
  running.set(child, once(child, "close"));
  let said = "";
  child.stderr.on("data", (chunk: Buffer) => (said += chunk.toString()));
  const isReady = async () => {
    if (child.exitCode !== null) throw new Error(`etcd has ended: ${said}`);
    return said.includes("ready to serve client requests");
  };
  await until("etcd serves", isReady, 60_000);
  return child;
}

/** Ends all members that were started. */
export async function stopEtcds(signal: NodeJS.Signals = "SIGKILL"): Promise<void> {
  for (const child of running.keys()) child.kill(signal);
  await Promise.all(running.values());
  running.clear();
}

/** Writes 242 keys with some history, one of them large and one with a lease, whose id it gives in hex. */
export async function fillEtcd(url: string): Promise<string> {
  for (const group of ["a", "b"]) {
    const puts = Array.from({ length: 120 }, (_, at) => `put ${group}${at} ${"v".repeat(10 * at + 1)}\n`);
    await etcdctl(url, "txn", `\n${puts.join("")}\n\n`);
  }
  const [, lease = ""] = (await etcdctl(url, "lease grant 600")).split(" ");
  await etcdctl(url, "put large", "v".repeat(1_400_000));
  for (const line of [`put leased 1 --lease=${lease}`, "put a1 again", "put gone 1", "del gone"])
    await etcdctl(url, line);
  return lease;
}
