/**
 * The same calls and etcdctl lines to a real etcd and to a keyspace: the answers must be the same. Runs the built
 * programs.
 */
import assert from "node:assert/strict";
import { spawn, spawnSync } from "node:child_process";
import { once } from "node:events";
import { join } from "node:path";
import { inspect, isDeepStrictEqual } from "node:util";
import { Client, Metadata, credentials, type ServiceError } from "@grpc/grpc-js";
import {
  answerOf,
  encodeRequest,
  pathOf,
  randomAsk,
  type Answer,
  type Ask,
  type Name,
  type Request,
} from "@rhea/etcd/testing";
import { createRandom, succeeds } from "@rhea/testkit";
import { AUTH, KV, STREAMS, type Step } from "./etcd-api/calls.js";
import { LINES, type Line } from "./etcd-api/lines.js";
import { suiteCluster, type OperatedCluster } from "./harness/local-cluster.js";
import { until } from "./harness/process.js";
import { etcdctl, itWithEtcd, startEtcd, stopEtcds } from "./harness/real-etcd.js";

const isOld = (): boolean => !/Version: 3\.[7-9]/.test(spawnSync("etcd", ["--version"], { encoding: "utf8" }).stdout);
const same = (bytes: Uint8Array): Buffer => Buffer.from(bytes);
const shown = (value: unknown): string =>
  inspect(value, { depth: 12, breakLength: Infinity, maxStringLength: 100, compact: true });

/** The URLs of a real etcd, and of each store. */
async function startBoth(cluster: OperatedCluster): Promise<[string, ...string[]]> {
  const [etcd] = await Promise.all([startEtcd(join(cluster.folder, "etcd")), cluster.start()]);
  const urls = cluster
    .running!.status()
    .processes.flatMap(({ etcdAddress }) => (etcdAddress ? [`http://${etcdAddress}`] : []));
  await until("the default keyspace serves", () => succeeds(etcdctl(urls[0]!, "get a")), 90_000);
  // etcd serves up to 4 s before it writes its storage version, which its snapshots name.
  const isSettled = async () => !/"storage":"(?:3\.5|unknown)/.test(await (await fetch(`${etcd}/version`)).text());
  await until("etcd has its storage version", isSettled, 60_000);
  return [etcd, ...urls];
}

/** With `keys_only`, etcd 3.7 leaves out the lease, which earlier releases and keyspaces give. */
function dropLeasesOfBareKeys(value: unknown): void {
  if (typeof value !== "object" || value === null) return;
  for (const kv of (value as Answer<"Range">).kvs ?? []) if (kv.value === undefined) delete kv.lease;
  Object.values(value).forEach(dropLeasesOfBareKeys);
}

/** One server, whose members are called in turn. */
class Side {
  readonly clients: readonly Client[];
  readonly #tokens = new Map<string, string>([["stranger", "x.1"]]);
  #calls = 0;

  constructor(urls: readonly string[]) {
    this.clients = urls.map((url) => new Client(new URL(url).host, credentials.createInsecure()));
  }

  open(name: Name, user = "") {
    const metadata = Metadata.fromHttp2Headers(user === "" ? {} : { token: this.#tokens.get(user) });
    return this.clients[this.#calls++ % this.clients.length]!.makeBidiStreamRequest(pathOf(name), same, same, metadata);
  }

  /** The answer, without what is a server's own. */
  async ask([name, request]: Ask, user?: string): Promise<Record<string, unknown>> {
    let answer: Record<string, unknown> = {};
    const streamed: unknown[] = [];
    try {
      for await (const bytes of this.open(name, user).end(encodeRequest(name, request))) {
        answer = answerOf(name, bytes as Buffer);
        streamed.push(...((answer as Answer<"RangeStream">).rangeResponse?.kvs ?? []));
      }
    } catch (thrown) {
      return { error: `${(thrown as ServiceError).code} ${(thrown as ServiceError).details}` };
    }
    // Each server chooses its own chunks.
    if (name === "RangeStream") answer = { ...(answer as Answer<"RangeStream">).rangeResponse, kvs: streamed };
    if (shown(request).includes("keysOnly: true")) dropLeasesOfBareKeys(answer);
    // etcd 3.4 leaves it out.
    if (name === "Alarm") delete answer["header"];
    if (name === "Authenticate") this.#tokens.set(request.name ?? "", String(answer["token"]));
    return {
      ...answer,
      token: undefined,
      hash: undefined,
      ttl: name === "LeaseTimeToLive" ? Math.sign(Number(answer["ttl"])) : answer["ttl"],
    };
  }

  /**
   * Sends each request on one stream when the one before has had the response that ends it. Gives all but the headers
   * of events.
   */
  async watch(
    script: readonly (readonly [Request<"Watch">, (response: Answer<"Watch">) => boolean])[],
  ): Promise<unknown[]> {
    const [stream, said] = [this.open("Watch").on("error", () => undefined), [] as unknown[]];
    const responses = stream[Symbol.asyncIterator]() as AsyncIterator<Buffer, Buffer>;
    for (const [request, isLast] of script) {
      stream.write(encodeRequest("Watch", request));
      for (let isDone = false; !isDone;) {
        const response = answerOf("Watch", (await responses.next()).value);
        said.push(
          ...(response.events ?? [response.compactRevision === undefined ? response : { ...response, header: {} }]),
        );
        isDone = isLast(response);
      }
    }
    stream.cancel();
    return said;
  }
}

describe("a keyspace beside a real etcd", function () {
  this.timeout(240_000);
  const cluster = suiteCluster("api");
  let sides: Side[] = [];
  afterEach(() => {
    for (const client of sides.flatMap(({ clients }) => clients)) client.close();
    return stopEtcds();
  });

  itWithEtcd("answers hand-picked and random calls in the same words", async () => {
    const [etcd, ...stores] = await startBoth(cluster);
    const [theirs, ours] = (sides = [new Side([etcd]), new Side(stores)]) as [Side, Side];
    const [random, skipsNew, differences] = [
      createRandom(Number(process.env["RHEA_TEST_SEED"])),
      isOld(),
      [] as string[],
    ];
    let revision = 1;
    async function both<T>(what: unknown, call: (side: Side) => Promise<T>): Promise<T> {
      const [due, got] = await Promise.all([call(theirs), call(ours)]);
      if (!isDeepStrictEqual(got, due))
        differences.push(`${shown(what)}\n  etcd: ${shown(due)}\n  ours: ${shown(got)}`);
      return due;
    }
    async function play(steps: readonly Step[]): Promise<void> {
      for (const step of steps) {
        const { ask, as, isNew } = "ask" in step ? step : { ask: step, as: undefined, isNew: false };
        if (isNew === true && skipsNew) continue;
        const { header } = await both(step, (side) => side.ask(ask, as));
        revision = (header as Answer<"Put">["header"])?.revision ?? revision;
      }
    }
    // etcd's sort keeps ties in order for up to 12 keys.
    const keys = ["a", "a\0", "aa", "b", "c", "d", "e", "f\xff"];
    const playRandom = async (count: number, compactions: number) => {
      for (let at = 0; at < count && differences.length < 9; at++) {
        const ask = randomAsk({ random, keys, revision, compactions });
        await play([ask]);
        // With a sort target but no order, etcd sorts each chunk by itself, and a keyspace refuses.
        if (ask[0] === "Range" && (!ask[1].sortTarget || ask[1].sortOrder))
          await play([{ ask: ["RangeStream", ask[1]], isNew: true }]);
      }
    };
    const atOnce = () => true;

    await play(KV);
    await playRandom(300, 0);
    await play([
      ["Put", { key: "z" }],
      ["DeleteRange", { key: "z" }],
    ]);
    for (const filters of [[], [0], [1]]) {
      const createRequest = { key: "b", rangeEnd: "\0", startRevision: 1, prevKv: filters.length === 0, filters };
      const isLast = ({ events }: Answer<"Watch">) => events?.at(-1)?.kv?.modRevision === revision - (filters[0] ?? 0);
      await both(createRequest, (side) => side.watch([[{ createRequest }, isLast]]));
    }
    await playRandom(300, 3);
    await play([["Compact", { revision }]]);
    const requests = [
      { key: "a" },
      {},
      { key: "a", watchId: 7n },
      { key: "b", watchId: 7n },
      { key: "b", rangeEnd: "a" },
      ...(skipsNew ? [] : [{ key: "b", startRevision: -1 }]),
    ];
    await both("watchers", (side) =>
      side.watch([
        ...requests.map((createRequest) => [{ createRequest }, atOnce] as const),
        [{ cancelRequest: { watchId: 1n } }, atOnce],
        [{ progressRequest: {} }, atOnce],
        [{ createRequest: { key: "a", startRevision: 1 } }, ({ canceled }) => canceled === true],
      ]),
    );
    await play(STREAMS);
    await play(AUTH);
    assert.ok(differences.length === 0, differences.join("\n"));
  });
});

/** What differs between any two servers. */
const OWN: readonly (readonly [RegExp, string])[] = [
  [/^\{"level".*\n/gm, ""],
  [/\w+:\/\/127\.0\.0\.1:\d+/g, "URL"],
  [/\b[0-9a-f]{14,16}\b/g, "ID"],
  [/(took =?|remaining\() ?[\d.]+[µm]?s/g, "TIME"],
  [/^(?:\w+, started, [\w-]+, URL, URL, false\n)+/gm, "MEMBERS\n"],
  [/^Leadership transferred from \w+ to \w+/gm, "MOVED"],
  [/^URL, \w+, 3\.\d.*, (?:true|false), false, .*/gm, "STATUS"],
  [/^URL, \d+/gm, "HASH"],
  [/\S+\.db\b/g, "FILE"],
];

/** Runs the lines, and gives each one's exit code and output. */
async function transcript(urls: string[], file: string, lines: readonly Exclude<Line, string>[]): Promise<string[]> {
  const [url = ""] = urls;
  const own = { FILE: file, MEMBER: (await etcdctl(url, "member list")).split(",")[0]!, LEASE: "" };
  const said = [];
  for (const { line, input = "", until: end } of lines) {
    const words = line.replace(/FILE|MEMBER|LEASE/, (name) => own[name as keyof typeof own]).split(" ");
    // It wants the leader among its endpoints.
    const endpoints = words[0] === "move-leader" ? urls.join() : url;
    const child = spawn(
      "etcdctl",
      ["--endpoints", endpoints, "--dial-timeout=30s", "--command-timeout=30s", ...words],
      {
        timeout: 60_000,
      },
    );
    let [out, err] = ["", ""];
    child.stdin.on("error", () => undefined).end(input);
    child.stderr.on("data", (chunk: Buffer) => (err += chunk.toString()));
    child.stdout.on("data", (chunk: Buffer) => {
      out += chunk.toString();
      if (end?.test(out) === true) child.kill("SIGKILL");
    });
    const [code] = (await once(child, "close")) as [number | null];
    own.LEASE ||= /^lease (\w+) granted/.exec(out)?.[1] ?? "";
    said.push(`${line} => ${code}\n${OWN.reduce((text, [pattern, name]) => text.replace(pattern, name), out + err)}`);
  }
  return said;
}

/** Health, with and without an alarm. etcd lists its checks in any order. */
async function comparePages(etcd: string, store: string): Promise<void> {
  const paths = ["health", "health?exclude=NOSPACE&serializable=true", "livez", "readyz?verbose", "readyz/non_learner"];
  const pagesAt = async (url: string) => {
    const [side, said] = [new Side([url]), [] as unknown[]];
    for (const action of [1, 2]) {
      await side.ask(["Alarm", { action, alarm: 1, memberId: 1 }]);
      for (const path of paths) {
        const page = await fetch(`${url}/${path}`);
        said.push([path, page.status, page.headers.get("content-type"), (await page.text()).split("\n").sort()]);
      }
    }
    for (const client of side.clients) client.close();
    return said;
  };
  assert.deepEqual(await pagesAt(store), await pagesAt(etcd));
}

describe("etcdctl on a keyspace", function () {
  this.timeout(240_000);
  afterEach(() => stopEtcds());
  const cluster = suiteCluster("etcdctl");

  itWithEtcd("prints what it prints on a real etcd, and health reads the same @long", async () => {
    const [[etcd, ...stores], skipsNew] = [await startBoth(cluster), isOld()];
    if (!skipsNew) await comparePages(etcd, stores[0]!);
    const lines = LINES.map((line) => (typeof line === "string" ? { line } : line)).filter(
      ({ isNew }) => !(isNew && skipsNew),
    );
    const [theirs, ours] = await Promise.all(
      [[etcd], stores].map((urls, at) => transcript(urls, join(cluster.folder, `${at}.db`), lines)),
    );
    assert.deepEqual(ours, theirs);
  });
});
