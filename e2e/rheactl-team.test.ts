/** What a team does with `rheactl` and the rights of a RheaUser, on real processes under TLS. Needs prlimit. */
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { copyFileSync, readFileSync, readdirSync, realpathSync, writeFileSync } from "node:fs";
import type { RheaClient } from "@rhea/client";
import type { TlsFiles } from "@rhea/common";
import { pdUserOf } from "@rhea/operator";
import { APPLIER, policyCallsOf } from "@rhea/proto";
import { folderPerTest } from "@rhea/testkit";
import { PROGRAMS, launch, run, until, type Running } from "./harness/process.js";
import { STORES, TlsCluster } from "./harness/tls-cluster.js";

const WAIT_MS = 90_000;

describe("rheactl with the rights of a RheaUser", function () {
  this.timeout(240_000);
  let cluster: TlsCluster;
  let root: RheaClient;
  const started: Running[] = [];
  afterEach(() => Promise.all(started.splice(0).map((running) => running.stop("SIGKILL"))));
  const at = folderPerTest();
  const read = (path: string): string => readFileSync(at("files", path), "utf8");

  /** Replaces the team's user, as a revocation does. */
  async function newUser(): Promise<TlsFiles> {
    const name = `app.billing.${crypto.randomUUID().slice(0, 8)}`;
    const grants = [{ prefix: "billing/", access: "write" as const }];
    const user = pdUserOf({ name, grants, sharedQuota: { prefix: "billing/", bytes: 2 ** 30 } });
    await root.admin.setClusterConfig({ users: { list: [user] } });
    await cluster.untilKnown(name);
    return cluster.certificate("client", name);
  }

  const ctl = (tls: TlsFiles, line: string) =>
    run(PROGRAMS.rheactl, cluster.rheactlArgs(tls, line), { timeoutMs: WAIT_MS });

  async function startSync(tls: TlsFiles, prefix: string): Promise<Running> {
    const line = `sync --prefix ${prefix} --dir ${at("files")} --debounce 0`;
    const running = launch(PROGRAMS.rheactl, cluster.rheactlArgs(tls, line));
    started.push(running);
    await running.says(/ has \d+ file/, WAIT_MS);
    return running;
  }

  before(async () => {
    root = await (cluster = new TlsCluster()).open();
  });
  after(() => cluster.close());

  it("diffs its RheaData with the deletions, browses and exports its keys, and gets no further @long", async () => {
    const [team, admin] = [await newUser(), await cluster.certificate("admin", "root")];
    const document = (prefix: string, data: object): string => {
      const spec = { clusterName: "demo", prefix, data };
      const file = at("data.json");
      writeFileSync(
        file,
        JSON.stringify({ apiVersion: "rheakv.io/v1alpha1", kind: "RheaData", metadata: { name: "config" }, spec }),
      );
      return `--cluster-name demo -f ${file}`;
    };
    for (const prefix of ["billing/config/", "shop/config/"])
      assert.equal((await ctl(admin, `apply ${document(prefix, { a: "1", b: "2" })}`)).code, 0);
    await root.put("billing/config/undeclared", "stays");
    const edited = document("billing/config/", { a: "3" });
    const changes = "RheaData config\n- billing/config/a: 1\n+ billing/config/a: 3\n- billing/config/b: 2\n";
    assert.deepEqual(await ctl(team, `diff ${edited}`), { code: 0, out: changes, err: "" });
    assert.equal((await ctl(team, "ls")).out, "billing/\n");
    assert.match((await ctl(team, "du")).out, /^SIZE.*\n(?:.* billing\/.*\n)+$/);
    assert.match((await ctl(team, "export --prefix billing/config/")).err, /^exported 3 keys/);
    for (const line of [`apply ${edited}`, "get .rheadata/shop/config/", `sync --prefix shop/ --dir ${at("files")}`])
      assert.match((await ctl(team, line)).err, /^error PERMISSION_DENIED/, line);
  });

  it("promotes keys in one transaction after a preview, or writes none", async () => {
    const [team, prefix] = [await newUser(), "billing/prod/"];
    await policyCallsOf(root).set({ prefix, name: "prod", rules: [{ keys: "*", schema: '{"maximum":100}' }] });
    await root.putAll(["a", "same"].map((name) => ({ key: prefix + name, value: "1" })));
    await root.put(`${prefix}ttl`, "1", { ttlMs: 600_000 });
    const stored = async () =>
      (await root.scan({ prefix })).map(({ value, ttlMs }) => `${String(value)}${ttlMs ? "~" : ""}`).join();
    const line = (values: object, more = ""): string => {
      const rows = Object.entries(values).map(([name, value]) =>
        JSON.stringify({ key: prefix + name, value: String(value) }),
      );
      writeFileSync(at("next.jsonl"), `${rows.join("\n")}\n${more}`);
      return `import --atomic ${at("next.jsonl")}`;
    };
    const next = { a: 2, b: 3, same: 1, ttl: 1 };
    const many = Object.fromEntries(Array.from({ length: 1_025 }, (_, index) => [index, 1]));
    const refused: [object, string, RegExp][] = [
      [{ ...next, z: 1_000 }, "", /POLICY_VIOLATION: key "billing\/prod\/z".*<= 100/],
      [next, '{"key":', /line 5: [^]*nothing was written/],
      [next, '{"sequence":"billing/ids","next":5}', /--no-sequences/],
      [many, "", /BATCH_TOO_LARGE/],
      [{}, "", /the input has no keys/],
    ];
    for (const [values, more, message] of refused) assert.match((await ctl(team, line(values, more))).err, message);
    assert.match((await ctl(team, "import --atomic")).err, /give it a file, or add --yes/);
    const difference = [`- a: 1`, `+ a: 2`, `+ b: 3`, `- ttl: 1`, `+ ttl: 1 (no longer expires)`]
      .map((each) => `${each.replace(" ", ` ${prefix}`)}\n`)
      .join("");
    const summary = "3 keys in one transaction, 1 unchanged\n";
    assert.deepEqual(await ctl(team, `${line(next)} --dry-run`), {
      code: 0,
      out: `${difference}would write ${summary}`,
      err: "",
    });
    assert.match((await ctl(team, line(next))).err, /not confirmed/);
    assert.equal(await stored(), "1,1,1~");
    assert.deepEqual(await ctl(team, `${line(next)} --yes`), {
      code: 0,
      out: `${difference}wrote ${summary}`,
      err: "",
    });
    assert.equal(await stored(), "2,3,1,1");
  });

  it("can preview a policy, but only a user who may write the records can change or pass it @long", async () => {
    const write = (prefix: string) => ({ prefix, access: "write" as const });
    const list = [
      pdUserOf({
        name: "app.billing.1",
        grants: [write("billing/")],
        sharedQuota: { prefix: "billing/", bytes: 2 ** 30 },
      }),
      pdUserOf({ name: "pipeline", grants: [write("billing/"), write(".rheadata/billing/")] }),
    ];
    await root.admin.setClusterConfig({ users: { list } });
    await cluster.untilKnown("pipeline");
    const [team, pipeline] = [
      await cluster.certificate("client", "app.billing.1"),
      await cluster.certificate("client", "pipeline"),
    ];
    const [prefix, key] = ["billing/flags/", "billing/flags/a"];
    const document = (more: object): string => {
      const spec = { clusterName: "demo", prefix, deletionPolicy: "Delete", ...more };
      const object = { apiVersion: "rheakv.io/v1alpha1", kind: "RheaData", metadata: { name: "flags" }, spec };
      writeFileSync(at("flags.json"), JSON.stringify(object));
      return `--cluster-name demo -f ${at("flags.json")}`;
    };
    const values = [{ keys: "*", schema: { type: "integer" } }];
    const guarded = { history: {}, values, driftPolicy: "Reject", data: { a: "1" } };
    await root.put(`${prefix}old`, "text");
    const broken = `RheaData flags: 1 existing key breaks the rules: "${prefix}old" (rule "*")\n`;
    assert.deepEqual(await ctl(team, `diff --exit-code ${document(guarded)}`), {
      code: 1,
      out: `RheaData flags\n~ history on\n~ rules on\n~ protection on\n+ ${key}: 1\n${broken}`,
      err: "",
    });
    const applied = await ctl(pipeline, `apply ${document(guarded)}`);
    assert.equal(applied.out, `RheaData flags: 1 created, history on, rules on, protection on\n${broken}`, applied.err);
    assert.deepEqual(await ctl(team, `diff --exit-code ${document(guarded)}`), { code: 0, out: broken, err: "" });

    assert.match((await ctl(team, `apply ${document({ data: { a: "1" } })}`)).err, /^error PERMISSION_DENIED/);
    const app = await cluster.connect("client", "app.billing.1");
    await assert.rejects(policyCallsOf(app).set({ prefix, name: "flags" }), { code: "PERMISSION_DENIED" });
    const claim = { timeoutMs: WAIT_MS, [APPLIER]: "RheaData flags" };
    await assert.rejects(app.atomic().put(key, "2").commit(claim), { code: "PERMISSION_DENIED" });
    await assert.rejects(app.atomic().put(key, "2").put(".rheadata/billing/x", "").commit(claim), {
      code: "PERMISSION_DENIED",
    });
    await assert.rejects(app.put(key, "2"), { code: "POLICY_VIOLATION" });

    assert.equal((await ctl(pipeline, `apply ${document({ ...guarded, data: { a: "2" } })}`)).code, 0);
    const authors = (await app.history(key)).map(({ author }) => author);
    assert.deepEqual(authors, ["RheaData flags (pipeline)", "RheaData flags (pipeline)"]);
    const deleted = await ctl(pipeline, `apply --delete ${document(guarded)}`);
    assert.equal(deleted.out, "RheaData flags: 1 deleted, history off, rules off, protection off\n");
    await app.put(key, "text");
  });

  it("gets its keys as files, and is told of those that cannot be files", async () => {
    const names = ["a", "dir", "dir/b", "../../out", "own"];
    await root.putAll(names.map((name) => ({ key: `billing/once/${name}`, value: name })));
    const team = await newUser();
    writeFileSync(at("own"), "mine");
    const { code, out, err } = await ctl(team, `sync --prefix billing/once/ --dir ${at()} --once`);
    assert.deepEqual([code, out], [1, `${at()} has 2 files\n`]);
    assert.match(err, /OPERATION_REFUSED: 3 of 5 keys got no file/);
    assert.deepEqual(err.match(/(?<=billing\/once\/)\S+(?=" gets no file)/g), ["../../out", "own", "dir"]);
    assert.deepEqual(
      ["a", "dir/b", "own"].map((path) => readFileSync(at(path), "utf8")),
      ["a", "dir/b", "mine"],
    );
    assert.match((await ctl(team, `sync --prefix billing/once --dir ${at()}`)).err, /as in billing\/once\/\n/);
    assert.match((await ctl(team, `sync --prefix billing/noce/ --dir ${at()} --once`)).err, /no key begins with/);
  });

  it("never has half a transaction in its files, even if sync is killed or its disk is full @long", async () => {
    const commit = (value: string) => root.atomic().put("billing/t/a", value).put("billing/t/z", value).commit();
    assert.equal((await ctl(await cluster.certificate("admin", "root"), "split --key billing/t/m")).code, 0);
    await commit("0");
    const team = await newUser();
    const pair = (): string[] => {
      const generation = realpathSync(at("files/..data"));
      return ["a", "z"].map((name) => readFileSync(`${generation}/${name}`, "utf8"));
    };
    for (let round = 1; round <= 3; round++) {
      const killed = await startSync(team, "billing/t/");
      for (let step = 0; step < 10; step++) await commit(`${round}.${step}`);
      await killed.stop("SIGKILL");
      assert.equal(new Set(pair()).size, 1);
    }
    const running = await startSync(team, "billing/t/");
    assert.match((await ctl(team, `sync --prefix billing/t/ --dir ${at("files")} --once`)).err, /^error LOCKED/);
    const limitFiles = (bytes: string) => execFileSync("prlimit", ["--pid", String(running.pid), `--fsize=${bytes}:`]);
    limitFiles("100");
    await root.atomic().put("billing/t/a", "new").put("billing/t/z", "x".repeat(200)).commit();
    await running.says(/cannot be written: EFBIG.*it runs again/);
    assert.deepEqual(pair(), ["3.9", "3.9"]);
    limitFiles("unlimited");
    await until("the files are new", async () => read("a") === "new");
    assert.equal((await running.stop("SIGTERM")).code, 130);
    assert.equal(readdirSync(at("files/..rhea")).length, 3);
  });

  it("keeps its files through a revocation, a lost grant and an outage, and then follows again @long", async () => {
    await root.put("billing/r/a", "old");
    const mounted = await newUser();
    const running = await startSync(mounted, "billing/r/");
    const renewed = await newUser();
    await root.put("billing/r/a", "after the revocation");
    await running.says(/no user|not a user|unknown/i, WAIT_MS);
    assert.equal(read("a"), "old");
    for (const file of ["certFile", "keyFile"] as const) copyFileSync(renewed[file], mounted[file]);
    await until("the file follows", async () => read("a") === "after the revocation", WAIT_MS);
    const { users } = (await root.admin.clusterInfo()).config!;
    await root.admin.setClusterConfig({ users: { list: [{ name: users!.list[0]!.name, grants: [] }] } });
    await until(
      "the cache ends",
      async () => {
        await root.put("billing/r/a", "after the revocation");
        return /the cache has stopped.*no grant/.test(running.said());
      },
      WAIT_MS,
    );
    await root.put("billing/r/b", "missed");
    await root.admin.setClusterConfig({ users });
    await running.says(/has 2 files/, WAIT_MS);
    for (const store of STORES) await cluster.processes.get(store)?.stop("SIGKILL");
    assert.equal(read("a"), "after the revocation");
    await cluster.start(STORES);
    await root.put("billing/r/a", "after the outage");
    await until("the file follows", async () => read("a") === "after the outage", WAIT_MS);
  });
});
