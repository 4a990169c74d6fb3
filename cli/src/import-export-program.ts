/** The command lines of `import` and `export`. Their code is in `import-export/`, and is loaded when one runs. */
import { Option, type Command } from "commander";
import { lazy, type Runner } from "./commands/context.js";

const FORMAT_HELP = `
Each line is one JSON object:
  {"key":"a","value":"1"}
  {"key":"b","value":"2","ttlMs":60000}       expires 60 s after the import
  {"keyBase64":"/w==","valueBase64":"AA=="}   bytes that are not UTF-8
  {"sequence":"ids","next":150}               a sequence (or sequenceBase64)
An export's first line also has "counters". With it, an import into another
cluster makes versions, fencing tokens and sequences jump ahead, as a restore does.
`;

const IMPORT_HELP = `${FORMAT_HELP}
The last line of a key wins. A sequence ends at its highest line and never moves
back. An invalid line is reported and skipped, and the exit code is then not 0.
An unknown field gets a warning, or fails its line if it looks like a TTL.
The input is UTF-8, or UTF-16 with a byte order mark.
The output of consul kv export and of etcdctl get -w json is also accepted.
--atomic takes up to 1,024 keys and 8 MiB, and no sequences. It leaves the
counters alone, and asks for confirmation if it reads a file on a terminal.`;

const EXPORT_HELP = `${FORMAT_HELP}
An export does not include etcd keyspaces (use etcdctl snapshot save), locks or
cluster settings. Its keys are those of one instant; sequences are read last.
An existing file is replaced only when the export is complete.`;

export function addImportExportCommands(program: Command, run: Runner): void {
  program
    .command("import [file]")
    .description("load keys, TTLs and sequences from JSON lines in a file or on standard input")
    .addOption(
      new Option(
        "--atomic",
        "show the difference, check the rules, and write all keys in one transaction or none",
      ).conflicts("concurrency"),
    )
    .option("--dry-run", "with --atomic: only show the difference and check the rules")
    .option("--yes", "with --atomic: do not ask for confirmation")
    .option("--if-absent", "write only keys that have no value, so the first line of a key wins")
    .option("--concurrency <n>", "concurrent writes of up to 1,024 keys each, default 256")
    .option("--base64", "the fields key, value and sequence are given in base64; implies --no-detect")
    .option("--no-detect", "do not recognize and decode Consul's and etcd's exports")
    .option("--no-counters", "do not jump ahead of an export's counters, because its source has issued none since")
    .addHelpText("after", IMPORT_HELP)
    .action(run(lazy(async () => (await import("./import-export/import.js")).importLines)));
  program
    .command("export [file]")
    .description("save keys, TTLs and sequences as JSON lines for import, to a file or standard output")
    .option("--prefix <prefix>", "keys and sequences with this prefix")
    .option("--start <key>", "from here (inclusive)")
    .option("--end <key>", "up to here (exclusive)")
    .option("--base64", "write all keys and values in base64; default: only those that are not UTF-8")
    .option("--no-sequences", "leave sequences out")
    .option("--no-counters", "leave the field counters out, so that equal data gives equal files")
    .option("--no-consistent", "read each page as it is then, instead of all keys at one instant")
    .addHelpText("after", EXPORT_HELP)
    .action(run(lazy(async () => (await import("./import-export/export.js")).exportLines)));
}
