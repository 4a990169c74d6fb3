/** examples/python and docs/guides/grpc.md: another language's gRPC and TLS against real processes. */
import assert from "node:assert/strict";
import { execFile, spawn, spawnSync } from "node:child_process";
import { existsSync, mkdtempSync, readFileSync, readdirSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { createInterface } from "node:readline";
import { promisify } from "node:util";
import type { OperationRequest, RheaClient } from "@rhea/client";
import { RheaError, withClosers, type Closers } from "@rhea/common";
import { blocksOf, inClone } from "../harness/page.js";
import { until } from "../harness/process.js";
import { PD, TlsCluster } from "../harness/tls-cluster.js";

/** A Python with the example's packages. `.ci/env` sets the variable. */
const PYTHON = process.env["GRPC_PYTHON"] ?? "";

/** Runs a program, and returns what it said if it failed. */
function failureOf(program: string, ...args: string[]): string | undefined {
  const { status, error, stdout, stderr } = spawnSync(program, args, { encoding: "utf8", timeout: 240_000 });
  return status === 0 ? undefined : `${program} ${args.join(" ")}: ${error?.message ?? stdout + stderr}`;
}

describe("examples/python (needs grpc-python from .ci/install) @long", function () {
  this.timeout(600_000);
  let closers: Closers | undefined;
  let cluster: TlsCluster;
  let root: RheaClient;
  let env: NodeJS.ProcessEnv;
  /** The arguments of both programs. */
  let where: string[];

  before(async function () {
    if (!existsSync(PYTHON)) this.skip();

    const open = (closers = await withClosers(async (made) => made));
    const stubs = mkdtempSync(join(tmpdir(), "rhea-stubs-"));
    open.add(() => rmSync(stubs, { recursive: true }));
    const protos = inClone("proto/rhea");
    const flags = ["-I", protos, `--python_out=${stubs}`, `--grpc_python_out=${stubs}`];
    assert.equal(failureOf(PYTHON, "-m", "grpc_tools.protoc", ...flags, ...readdirSync(protos)), undefined);
    // The stubs come first, also for tour.py: a reader may have left older ones beside it.
    env = { ...process.env, PYTHONPATH: `${stubs}:${inClone("examples/python")}` };

    cluster = open.keep(new TlsCluster());
    root = await cluster.open();
    const grants = ["tour/", "test/", "jobs/"].map((prefix) => ({ prefix, access: "write" }));
    await root.admin.setClusterConfig({ users: { list: [{ name: "py", grants }] } });
    await cluster.untilKnown("py");
    where = [cluster.address(PD), dirname((await cluster.certificate("client", "py")).caFile)];
  });
  after(() => closers?.close());

  /** Starts console.py, and returns what has it evaluate a line. */
  function openConsole(): (line: string) => Promise<{ result: string; failed: string[] }> {
    const child = spawn(PYTHON, ["-B", inClone("e2e/docs/console.py"), ...where], { env });
    closers?.add(() => void child.kill("SIGKILL"));
    let complaints = "";
    child.stderr.on("data", (chunk: Buffer) => (complaints += chunk.toString()));
    const answers = createInterface({ input: child.stdout })[Symbol.asyncIterator]();
    return async (line) => {
      child.stdin.write(`${line}\n`);
      const answer = await answers.next();
      assert.ok(answer.done !== true, `${line}: ${complaints}`);
      return JSON.parse(answer.value) as { result: string; failed: string[] };
    };
  }

  const routeOf = (key: string) =>
    until(`PD knows the leader of ${key}`, async () => {
      const [route] = (await root.admin.regions({ startKey: key, limit: 1 })).routes;
      return route?.region && route.leader ? { ...route.region, leader: route.leader.storeId } : undefined;
    });

  /** PD refuses while a peer lags. */
  function carryOut(request: OperationRequest): Promise<boolean> {
    const isDone = () =>
      root.admin.addOperation(request).then(
        ({ alreadyDone }) => alreadyDone,
        (error: unknown) => (assert.equal(RheaError.from(error).code, "OPERATION_REFUSED"), false),
      );
    return until(request.kind, isDone, 60_000);
  }
  const split = async (splitKey: string) =>
    carryOut({ kind: "split", regionId: (await routeOf(splitKey)).regionId, splitKey });

  it("prints on its tour what its README says", async () => {
    const { stdout } = await promisify(execFile)(PYTHON, ["-B", "-m", "tour", ...where], { env });
    assert.deepEqual(
      [stdout],
      blocksOf("examples/python/README.md").map(({ code }) => code),
    );
  });

  it("runs the guide's transaction across two regions", async () => {
    await split("jobs/s");
    const [snippet, output] = blocksOf("docs/guides/grpc.md").map(({ code }) => code);
    const connect = "import rhea, sys; kv = rhea.Client([sys.argv[1]], tls=sys.argv[2], timeout=30)";
    const program = [connect, snippet, "kv.close()"].join("\n");
    assert.equal((await promisify(execFile)(PYTHON, ["-B", "-c", program, ...where], { env })).stdout, output);
    assert.deepEqual(
      (await root.scan({ prefix: "jobs/" })).map(({ key }) => key.toString()),
      ["jobs/running/7"],
    );
  });

  it("applies each write once, over a transfer, a split, a lost answer and a killed leader", async () => {
    const python = openConsole();
    const merged: number[] = [];
    const merge = () => `kv.merge(b"test/m", b"${merged.push(merged.length + 1)}")`;
    await python(merge());

    // After an election or a slow answer, the client may find its way without the error: then once more.
    const followsLeader = async () => {
      await python('kv.put(b"test/a", b"1")');
      const { regionId, peers, leader } = await routeOf("test/m");
      const storeId = peers.find((peer) => peer.storeId !== leader)?.storeId;
      await carryOut({ kind: "transfer-leader", regionId, storeId });
      const { result, failed } = await python('kv.get_and_put(b"test/a", b"2")');
      assert.equal(result, "b'1'");
      return failed.includes("NOT_LEADER");
    };
    await until("it has followed NOT_LEADER", followsLeader, 120_000);

    const followsSplit = async () => {
      await split(`test/c${"c".repeat(merged.length)}`);
      return (await python(merge())).failed.includes("EPOCH_NOT_MATCH");
    };
    await until("it has followed EPOCH_NOT_MATCH", followsSplit, 120_000);

    // The retry goes to a region that did not exist when the first attempt was applied.
    assert.equal((await python(`losing_the_answer(lambda: ${merge()}, pause)`)).result, "paused");
    await split("test/k");
    assert.equal((await python("")).result, "None");

    const { leader } = await routeOf("test/m");
    const name = (await root.admin.stores()).find(({ store }) => store?.storeId === leader)?.store?.name ?? "";
    await cluster.processes.get(name)!.stop("SIGKILL");
    assert.equal((await python(merge())).result, "None");
    assert.equal((await root.get("test/m"))?.toString(), merged.join());

    const scan = await python('list(kv.scan(b"test/a", b"test/n"))');
    assert.equal(scan.result, `[(b'test/a', b'2'), (b'test/m', b'${merged.join()}')]`);
    await cluster.start([name]);
  });

  it("takes the store's time if its own clock is far off", async () => {
    const { result, failed } = await openConsole()('days_ahead(2, lambda: kv.get_sequence(b"test/ids"))');
    assert.deepEqual([result, failed.includes("SESSION_EXPIRED")], ["range(0, 1)", true]);
  });

  it("reads the longest keys page by page and the largest value, and is told why it is refused", async () => {
    const python = openConsole();
    const keys = ["test/x".padEnd(4_096, "a"), "test/x".padEnd(4_096, "b"), "test/y"];
    await root.putAll(keys.map((key, i) => ({ key, value: Buffer.alloc(i === 2 ? 6 << 20 : i) })));
    const sizes = await python('[len(value) for _, value in kv.scan(b"test/x", b"test/z", page_rows=1)]');
    assert.equal(sizes.result, `[0, 1, ${6 << 20}]`);
    assert.equal((await python('kv.get(b"secret")')).result, "PERMISSION_DENIED, maybe applied: False");
    assert.match((await python('kv.put(b"test/" * 1000, b"")')).result, /^KEY_TOO_LARGE/);
  });
});

describe("docs/guides/grpc.md @long", () => {
  it("retries the same codes as the example", () => {
    const codes = (text: string) => [...text.matchAll(/[`"]([A-Z_]{6,})[`"]/g)].map(([, code]) => code).sort();
    const example = readFileSync(inClone("examples/python/rhea.py"), "utf8");
    const page = readFileSync(inClone("docs/guides/grpc.md"), "utf8");
    for (const group of ["moved", "elsewhere", "later", "broken"]) {
      const row = new RegExp(`^\\| ${group} +\\|([^|]+)`, "m").exec(page)![1]!;
      const set = new RegExp(`^${group.toUpperCase()} = {([^}]+)`, "m").exec(example)![1]!;
      assert.deepEqual(codes(row), codes(set), group);
    }
  });
});
