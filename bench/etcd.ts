/**
 * `npm run bench -- etcd [--etcd PROGRAM] [--only PART,...]`: keyspaces, beside an etcd of three members. README.md
 * lists the other flags.
 */
import { parseArgs } from "node:util";
import { fanOut } from "./etcd/fan-out.js";
import { idle } from "./etcd/idle.js";
import { RHEA, etcdOf } from "./etcd/subjects.js";
import { refuse, sayMachine, wholeNumber } from "./report.js";

const text = (value: string) => ({ type: "string", default: value }) as const;
const { values: flags } = parseArgs({
  options: {
    etcd: { type: "string" },
    only: text("idle,watch"),
    seconds: text("10"),
    warmup: text("5"),
    keyspaces: text("100,1000"),
    watchers: text("1000"),
  },
});
const read = (flag: Exclude<keyof typeof flags, "etcd">) => wholeNumber(flag, flags[flag]);
const times = { seconds: read("seconds"), warmup: read("warmup") };
const watchers = read("watchers");
const counts = flags.keyspaces.split(",").map((count) => wholeNumber("keyspaces", count));
const etcd = flags.etcd === undefined ? undefined : etcdOf(flags.etcd);
const systems = etcd === undefined ? [RHEA] : [RHEA, etcd];

const PARTS: Readonly<Record<string, () => Promise<void>>> = {
  idle: () => idle(etcd, counts, times.seconds),
  async watch() {
    for (const system of systems) await fanOut(system, { ...times, watchers });
  },
};
const chosen = flags.only.split(",").map((part) => PARTS[part] ?? refuse("only", part, Object.keys(PARTS).join(", ")));

sayMachine(
  `etcd: PD and 3 stores, ${etcd === undefined ? "alone (--etcd compares)" : `beside 3 members of ${etcd.name}`}`,
);
for (const part of chosen) await part();
