/**
 * Replays the logs in `fixtures`, each recorded by the build of its feature level. A difference means that replicas of
 * two releases would diverge. CONTRIBUTING.md says how to record one.
 */
import assert from "node:assert/strict";
import { readFileSync, readdirSync, writeFileSync } from "node:fs";
import { COMMANDS } from "@rhea/etcd/testing";
import { Command, CommandKind, FEATURE_LEVEL, TxnOp, TxnStepKind } from "@rhea/proto";
import { KeyspaceAction, KeyspaceCommand, ManageKeyspaceRequest } from "@rhea/proto";
import { decodeEntry } from "../format/entry.js";
import { recordKeyspaceCommands } from "../testing/replay/keyspace-commands.js";
import { Recorder } from "../testing/replay/recorder.js";
import { recordRegionCommands } from "../testing/replay/region-commands.js";
import { openReplica, type RecordedEntry } from "../testing/replay/replica.js";

const FOLDER = new URL("fixtures/", import.meta.url);
const CURRENT = `level-${FEATURE_LEVEL}.jsonl`;
const NEVER_LOGGED = ["CMD_NONE", "TXN_NONE", "KEYSPACE_DESCRIBE", "KEYSPACE_COMPARE"];

const read = (name: string): RecordedEntry[] =>
  readFileSync(new URL(name, FOLDER), "utf8")
    .trimEnd()
    .split("\n")
    .map((line) => JSON.parse(line) as RecordedEntry);

async function record(): Promise<RecordedEntry[]> {
  const log = new Recorder(await openReplica("proposer", FEATURE_LEVEL));
  await recordRegionCommands(log);
  await recordKeyspaceCommands(log);
  return log.entries;
}

describe("recorded region logs", () => {
  before(async () => {
    if (process.env["RHEA_RECORD_FIXTURES"] !== "true") return;
    writeFileSync(new URL(CURRENT, FOLDER), (await record()).map((entry) => `${JSON.stringify(entry)}\n`).join(""));
  });

  for (const name of readdirSync(FOLDER))
    for (const role of ["proposer", "follower"] as const)
      it(`${name} has the same outcome on a ${role}`, async () => {
        // A replica may know of a higher level than its entries name.
        const replica = await openReplica(role, role === "proposer" ? Number(/\d+/.exec(name)) : FEATURE_LEVEL);
        for (const { what, regionId, data, results, digests } of read(name))
          assert.deepEqual(
            { what, ...(await replica.apply(regionId, Buffer.from(data, "base64"))) },
            { what, results: role === "proposer" ? results : [], digests },
          );
      });

  it(`${CURRENT} is what this build records`, async () => assert.deepEqual(await record(), read(CURRENT)));

  it("have every kind of command, step and operation", () => {
    const commands = read(CURRENT)
      .flatMap(({ data }) => decodeEntry(Buffer.from(data, "base64"), 0).commands)
      .map((bytes) => Command.decode(bytes));
    const ofKeyspaces = commands
      .filter(({ kind }) => kind === CommandKind.CMD_KEYSPACE)
      .map(({ value }) => KeyspaceCommand.decode(value!));
    const managed = ofKeyspaces.filter(({ action }) => action === COMMANDS.manage[0]);
    const lacking = <T>(kinds: Readonly<Record<string, T>>, isRecorded: (kind: T) => boolean): string[] =>
      Object.entries(kinds).flatMap(([name, kind]) => (isRecorded(kind) || NEVER_LOGGED.includes(name) ? [] : name));
    const missing = [
      ...lacking(CommandKind, (kind) => commands.some((command) => command.kind === kind)),
      ...lacking(TxnStepKind, (kind) => commands.some(({ txn }) => txn?.kind === kind)),
      ...lacking(TxnOp, (op) => commands.some(({ entries }) => entries.some(({ ops }) => (ops & op) !== 0))),
      ...lacking(COMMANDS, ([number]) => ofKeyspaces.some(({ action }) => action === number)),
      ...lacking(KeyspaceAction, (kind) =>
        managed.some(({ request }) => ManageKeyspaceRequest.decode(request).action === kind),
      ),
    ];
    assert.deepEqual(missing, [], `add ${missing.join(", ")} to store/src/testing/replay, and record ${CURRENT} again`);
  });
});
