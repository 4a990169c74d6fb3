/**
 * `npm run bench -- backup [--only PART,...] [--mb N,...]`: backup, restore and continuous archiving. README.md lists
 * the other flags.
 */
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { parseArgs } from "node:util";
import { archiving } from "./backup/archiving.js";
import { keyspace } from "./backup/keyspace.js";
import { native } from "./backup/native.js";
import { standby } from "./backup/standby.js";
import { refuse, sayMachine, wholeNumber } from "./report.js";

const text = (value: string) => ({ type: "string", default: value }) as const;
const { values: flags } = parseArgs({
  options: {
    only: text("archiving,keyspace,native,standby"),
    mb: text("200,2000"),
    "keyspace-mb": text("200"),
    "standby-mb": text("10,1074"),
    pairs: text("3"),
    seconds: text("10"),
    keys: text("10000"),
  },
});
const read = (flag: keyof typeof flags) => wholeNumber(flag, flags[flag]);
const sizesMb = flags.mb.split(",").map((mb) => wholeNumber("mb", mb));
const standbyMb = flags["standby-mb"].split(",").map((mb) => wholeNumber("standby-mb", mb));
const keyspaceMb = read("keyspace-mb");
const load = { pairs: read("pairs"), seconds: read("seconds"), keys: read("keys") };

const PARTS: Readonly<Record<string, (folder: string) => Promise<void>>> = {
  archiving: (folder) => archiving(folder, load),
  keyspace: (folder) => keyspace(folder, keyspaceMb),
  native: (folder) => native(folder, sizesMb),
  standby: (folder) => standby(folder, standbyMb, load),
};
const chosen = flags.only.split(",").map((part) => PARTS[part] ?? refuse("only", part, Object.keys(PARTS).join(", ")));

sayMachine("backup: PD and 3 stores on this machine, to a directory");
for (const part of chosen) {
  const folder = mkdtempSync(join(tmpdir(), "rhea-bench-"));
  const remove = (): void => rmSync(folder, { recursive: true, force: true });
  process.once("exit", remove);
  await part(folder);
  remove();
}
