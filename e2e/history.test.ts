/** `rheactl history` and `rollback` as a team runs them, and their guide. Runs the built programs. */
import assert from "node:assert/strict";
import type { RheaClient } from "@rhea/client";
import { RheaError } from "@rhea/common";
import { followHistoryGuide } from "./docs/history-story.js";
import { PROGRAMS, run, until } from "./harness/process.js";
import { TlsCluster } from "./harness/tls-cluster.js";

describe("rheactl history and rollback", function () {
  this.timeout(180_000);
  const cluster = new TlsCluster();
  let root: RheaClient;

  async function rheactlAs(role: string, name: string, args: readonly string[], input = "") {
    const connection = cluster.rheactlArgs(await cluster.certificate(role, name), "-o table");
    const { code, out, err } = await run(PROGRAMS.rheactl, [...connection, ...args], { input, timeoutMs: 90_000 });
    return { code, text: out + err };
  }
  const team = (line: string, input?: string) => rheactlAs("client", "app.billing", line.split(" "), input);
  async function apply(manifest: string): Promise<void> {
    const { code, text } = await rheactlAs("admin", "root", ["apply", "-f", "-", "--cluster-name", "demo"], manifest);
    assert.equal(code, 0, text);
  }
  const keep = (name: string, more = {}) =>
    apply(
      JSON.stringify({
        apiVersion: "rheakv.io/v1alpha1",
        kind: "RheaData",
        metadata: { name },
        spec: { clusterName: "demo", prefix: `billing/${name}/`, history: {}, ...more },
      }),
    );
  const value = async (key: string) => (await root.get(key))?.toString();

  before(async () => {
    root = await cluster.open();
    const grants = [
      { prefix: "billing/", access: "write" },
      { prefix: ".rheadata/billing/", access: "read" },
    ];
    await root.admin.putUser({ name: "app.billing", grants });
    await cluster.untilKnown("app.billing");
  });
  after(() => cluster.close());

  it("follow their guide", () =>
    followHistoryGuide({
      namespace: "billing",
      apply,
      rheactl: async (args) => (await rheactlAs("client", "app.billing", args)).text,
    }));

  it("change nothing unless the user says yes, and read the past @long", async () => {
    await keep("ask");
    for (const text of ["old", "new"]) await root.put("billing/ask/k", text);
    const [, first] = await root.history("billing/ask/k");
    const at = first!.time!.toISOString();
    assert.deepEqual(await team(`get billing/ask/k --at ${at}`), { code: 0, text: "old\n" });
    assert.deepEqual(await team(`scan --prefix billing/ask/ --at ${at}`), { code: 0, text: "billing/ask/k\told\n" });
    assert.match(
      (await team("rollback billing/ask/k --dry-run")).text,
      /\+ billing\/ask\/k: old\nwould roll back 1 key/,
    );
    for (const answer of ["", "no\n"]) assert.match((await team("rollback billing/ask/k", answer)).text, /CANCELLED/);
    assert.equal(await value("billing/ask/k"), "new");
    assert.equal((await team(`rollback billing/ask/k --to ${first!.version!}`, "yes\n")).code, 0);
    assert.equal(await value("billing/ask/k"), "old");
  });

  it("say that git declares a key, and name the restore for a rollback that is too large @long", async () => {
    await keep("git", { data: { k: "1" } });
    await keep("git", { data: { k: "2" } });
    assert.match((await team("rollback billing/git/k --dry-run")).text, /RheaData git declares "billing\/git\/k"/);
    const restore = /rheactl restore --from BACKUP --prefix billing\/git\/ --at \S+Z --replace/;
    assert.match((await team("rollback --prefix billing/git/ --at=-1h --yes")).text, /HISTORY_UNAVAILABLE.*begins at/);
    const [newest] = await root.history("billing/git/k");
    await root.putAll(Array.from({ length: 1_100 }, (_, at) => ({ key: `billing/git/${at}`, value: "" })));
    const { text } = await team(`rollback --prefix billing/git/ --at ${newest!.time!.toISOString()} --yes`);
    assert.match(text, /BATCH_TOO_LARGE.*1100 keys/);
    assert.match(text, restore);
  });

  it("read one version, and show the lines in which two differ @long", async () => {
    await keep("files");
    const flags = Object.fromEntries(Array.from({ length: 200 }, (_, at) => [`flag${at}`, { on: true }]));
    for (const state of ["first", "second", "third"])
      await root.put("billing/files/f", JSON.stringify({ ...flags, checkout: { state } }));
    const first = (await root.history("billing/files/f"))[2]!.version!;
    assert.match((await team(`get billing/files/f --version ${first}`)).text, /"first"\}\}\n$/);
    const changed = (from: string, to: string) =>
      new RegExp(`@ in checkout\n +- +"state": "${from}"\n +\\+ +"state": "${to}"`);
    assert.match((await team("diff billing/files/f")).text, changed("second", "third"));
    assert.match((await team(`diff billing/files/f --from ${first}`)).text, changed("first", "third"));
    assert.match((await team("rollback billing/files/f --dry-run")).text, changed("third", "second"));
    assert.deepEqual(await team(`diff billing/files/f --from ${first} --to ${first} --exit-code`), {
      code: 0,
      text: "",
    });
    assert.match((await team("get billing/files/f --version v1-0")).text, /HISTORY_UNAVAILABLE.*no version "v1-0"/);
    assert.match((await team("diff billing/files/f --delete")).text, /INVALID_ARGUMENT/);
  });

  it("hide values from Secrets, also once git has dropped the key", async () => {
    const secret = { apiVersion: "v1", kind: "Secret", metadata: { name: "db" }, stringData: { password: "hunter2" } };
    const spec = { clusterName: "demo", prefix: "billing/db/", history: {}, sources: [{ secretRef: { name: "db" } }] };
    const data = { apiVersion: "rheakv.io/v1alpha1", kind: "RheaData", metadata: { name: "db" }, spec };
    await apply(`${JSON.stringify(secret)}\n---\n${JSON.stringify(data)}`);
    for (const change of [() => root.put("billing/db/password", "other"), () => keep("db", { data: { a: "1" } })]) {
      await change();
      const versions = await root.history("billing/db/password");
      const back = `rollback billing/db/password --dry-run --to ${versions.at(-1)!.version!}`;
      for (const line of [back, `${back} -o json`, `diff billing/db/password --from ${versions.at(-1)!.version!}`]) {
        const { text } = await team(line);
        assert.match(text, /hidden/);
        assert.doesNotMatch(text, /hunter2/);
      }
    }
  });

  it("say in a dry run that a rule or git would refuse the rollback @long", async () => {
    await keep("ruled", { data: { fixed: "1" } });
    for (const text of ["1000", "10"]) await root.put("billing/ruled/percent", text);
    const values = [{ keys: "percent", schema: { type: "integer", maximum: 100 } }];
    await keep("ruled", { data: { fixed: "2" }, driftPolicy: "Reject", values });
    const [ruled, fixed] = await Promise.all(
      ["percent", "fixed"].map((key) => team(`rollback billing/ruled/${key} --dry-run`)),
    );
    assert.match(ruled!.text, /\+ billing\/ruled\/percent: 1000\n[^]*POLICY_VIOLATION.*by rule "percent"/);
    assert.match(fixed!.text, /POLICY_VIOLATION.*driftPolicy: Reject/);
    assert.notEqual(ruled!.code, 0);
  });

  it("leave the keys that git declares out of a prefix's rollback @long", async () => {
    await keep("mixed", { data: { declared: "bad" } });
    await root.put("billing/mixed/own", "good");
    const [good] = await root.history("billing/mixed/own");
    await keep("mixed", { data: { declared: "reverted" } });
    await root.delete("billing/mixed/own");
    const { text } = await team(`rollback --prefix billing/mixed/ --at ${good!.time!.toISOString()} --yes`);
    assert.match(text, /declares "billing\/mixed\/declared", which this rollback leaves alone/);
    assert.deepEqual(
      (await root.scan({ prefix: "billing/mixed/" })).map(({ value }) => String(value)),
      ["reverted", "good"],
    );
  });

  it("purge a secret, but not who changed it, and show no history without a grant @long", async () => {
    await keep("secrets");
    for (const text of ["leaked", "fresh"]) await root.put("billing/secrets/k", text);
    assert.match(
      (await team("history --prefix billing/secrets/ --purge --yes")).text,
      /^purged 1 earlier value of 1 key/,
    );
    const { text } = await team("history billing/secrets/k");
    assert.match(text, /admin\/\S+ +put +fresh\n.*admin\/\S+ +put +\(not kept\)\n$/);
    assert.match((await team("rollback billing/secrets/k --yes")).text, /HISTORY_UNAVAILABLE(?!.*restore).*purged/);
    assert.match((await team("history --prefix shop/")).text, /PERMISSION_DENIED/);
    assert.match((await team("history billing/plain")).text, /no RheaData keeps history for key "billing\/plain"/);
  });

  it("count history toward the user's usage, and not as keys @long", async () => {
    await root.admin.putUser({ name: "shop", grants: [{ prefix: "shop/", access: "write" }], quotaBytes: 1 << 20 });
    await keep("shop", { prefix: "shop/" });
    await root.putAll(["a", "b", "c"].map((name) => ({ key: `shop/${name}`, value: Buffer.alloc(500_000) })));
    await root.deleteAll(["shop/a", "shop/b", "shop/c"]);
    await root.put("shop/d", "1");
    const usage = (isRight: (bytes: number) => boolean) =>
      until(
        "the usage is right",
        async () => {
          const found = (await root.admin.userUsage()).find(({ name }) => name === "shop");
          return found?.keys === 1 && isRight(found.bytes);
        },
        60_000,
      );
    await usage((bytes) => bytes > 1_500_000);
    // It is no longer than the value that it replaces, but that one would be kept too.
    const shop = await cluster.connect("client", "shop");
    const isRefused = () =>
      shop.put("shop/d", "2").then(
        () => false,
        (error: unknown) => RheaError.from(error).code === "QUOTA_EXCEEDED",
      );
    await until("an overwrite is refused", isRefused, 60_000);
    await root.purgeHistory(["shop/a", "shop/b", "shop/c"]);
    await usage((bytes) => bytes < 10_000);
  });
});
