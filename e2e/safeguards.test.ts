/** Walks the table of `safeguards/operations.ts`: going back in time never undoes a safeguard. */
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { TlsCluster } from "./harness/tls-cluster.js";
import { OPERATIONS } from "./safeguards/operations.js";
import { Site } from "./safeguards/site.js";
import { Counters, Keyspace, NativeUsers, SAFEGUARDS, type Safeguard } from "./safeguards/story.js";

const GOES_BACK = /restor|roll(s|ed)? ?back|put back|import|recover|rebuild|copies|standby|fail.?over|drill|cutover/i;
/** Commands that match GOES_BACK, but only read or describe. */
const ONLY_READ = ["backup list", "backup verify", "backup get", "backup scan", "standby", "kept export"];
/** Flags that choose the point, the location or the output, which changes nothing about what stays. */
const DETAILS =
  /^--(from|to|at|id|source-cluster|base64|owner|allow-auth-off|dry-run|yes|skip-if-restored|result-file|supersede-cluster|\w+-margin|scratch-dir|abort|s3-.*|encryption-.*)$/;

/** The operations that every commit tests. */
const SAMPLE = ["a rollback of the whole cluster", "a restore into a new cluster", "a rollback of a prefix"];

/** What the generated reference says of `rheactl`. */
function commandsThatGoBack(): string[] {
  const reference = readFileSync(new URL("../docs/reference/cli.md", import.meta.url), "utf8");
  const commands = [...reference.matchAll(/^\| \[?`rheactl ([a-z -]+?)(?: [<[].*?)?`.*/gm)];
  const flagsOf = (command: string) => {
    const section = reference.split(`### rheactl ${command}\n`)[1]?.split("\n#")[0] ?? "";
    return [...section.matchAll(/^\| `(--[\w-]+).*/gm)].filter(([, flag = ""]) => !DETAILS.test(flag));
  };
  return [
    ...commands.filter(([row]) => GOES_BACK.test(row)).map(([, command = ""]) => command),
    ...flagsOf("restore").map(([, flag = ""]) => `restore ${flag}`),
    ...flagsOf("backup run").flatMap(([, flag = ""]) => (GOES_BACK.test(flag) ? `backup run ${flag}` : [])),
  ];
}

describe("going back in time", function () {
  this.timeout(300_000);
  let authority: TlsCluster;
  let shared: Promise<Site> | undefined;
  let lastId = 0;
  const closers: (() => Promise<unknown>)[] = [];

  before(() => {
    authority = new TlsCluster();
    authority.dnsNames.push("*.etcd.test");
  });
  afterEach(() => Promise.all(closers.splice(0).map((close) => close())));
  after(async () => {
    await (await shared)?.stop();
    await authority.close();
  });

  async function newSite(...pdFlags: string[]): Promise<Site> {
    const site = await new Site(authority, ++lastId).start(...pdFlags);
    closers.push(() => site.stop());
    return site;
  }

  it("has a row for every command that can do so", () => {
    const covered = [...Object.values(OPERATIONS).flatMap(({ covers }) => covers), ...ONLY_READ];
    const commands = commandsThatGoBack();
    assert.ok(commands.includes("restore --keyspace") && commands.includes("import"), commands.join());
    assert.deepEqual(
      commands.filter((command) => !covered.includes(command)),
      [],
    );
  });

  for (const [name, { excused, run }] of Object.entries(OPERATIONS)) {
    const checked = (Object.keys(SAFEGUARDS) as Safeguard[]).filter((safeguard) => excused[safeguard] === undefined);
    if (checked.length === 0) continue;
    it(`by ${name} keeps ${checked.join(", ")}${SAMPLE.includes(name) ? "" : " @long"}`, async () => {
      assert.ok(run !== undefined, "a row that does not run needs a reason for every safeguard");
      const id = `tenant${++lastId}`;
      const tenant = { counters: new Counters(id), users: new NativeUsers(id), keyspace: new Keyspace(id) };
      const outcome = await run({
        ...tenant,
        path: authority.dataDir(id),
        shared: () => (shared ??= new Site(authority, ++lastId).start()),
        newSite,
        onEnd: (close) => void closers.push(close),
      });
      const undone: string[] = [];
      for (const safeguard of checked)
        await SAFEGUARDS[safeguard](tenant, outcome).catch((error: unknown) =>
          undone.push(`${safeguard}: ${String(error)}`),
        );
      assert.deepEqual(undone, []);
    });
  }
});
