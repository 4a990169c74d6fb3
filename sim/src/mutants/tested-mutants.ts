/** Planted bugs that break no invariant of a world: they are about real processes and folders, about time, or about what an error says. */
import type { TestedMutant } from "./mutant.js";

/** Each was found from outside once. */
export const TESTED_MUTANTS: readonly TestedMutant[] = [
  {
    name: "adoptsAnyProcess",
    file: "operator/src/platforms/process/process-identity.ts",
    find: " && identityOfFile(named, pid) === file",
    replace: "",
    breaks: "a copy of a data directory adopts the processes of its original",
    test: ["operator/src/platforms/process/supervisor.test.ts", "the very file that it was started with"],
  },
  {
    name: "copyUnnoticed",
    file: "operator/src/platforms/process/place.ts",
    find: "if (!isElsewhere) return here;",
    replace: "return here;",
    breaks: "a moved or copied data directory passes for the original",
    test: ["operator/src/platforms/process/place.test.ts", "has changed after a move"],
  },
  {
    name: "fullStoreLeads",
    file: "raft/src/node/conditions.ts",
    find: 'if (this.#own.space === "enough") return false;',
    replace: "return false;",
    breaks: "a store below its disk reserve keeps its leaderships",
    test: ["raft/src/node/disk-space.test.ts", "lead nothing that others with room can lead"],
  },
  {
    name: "diskFullIsFinal",
    file: "client/src/sending/verdict.ts",
    find: 'return "full";',
    replace: 'return "final";',
    breaks: "the client gives up at the first DISK_FULL",
    test: ["client/src/sending/sender.test.ts", "waits for a leader with room"],
  },
  {
    name: "halfListDenied",
    file: "client/src/calls/partial-write.ts",
    find: "applied.length + unknown.length > 0",
    replace: "false",
    breaks: "a half-applied list says that nothing was written",
    test: ["client/src/calls/calls.test.ts", "say of every key whether it was written"],
  },
  {
    name: "brokenReplicaAnswers",
    file: "client/src/sending/verdict.ts",
    find: '? "unreachable" : judge(code)',
    replace: '? "final" : judge(code)',
    breaks: "a read fails with the refusal of one broken replica",
    test: ["client/src/sending/sender.test.ts", "reads from a sound replica"],
  },
  {
    name: "leaversTakeLeaders",
    file: "raft/src/node/conditions.ts",
    find: "{ ...this.#own, ...condition }",
    replace: "{ ...this.#own, ...condition, isLeaving: false }",
    breaks: "stores that stop pass leaderships back and forth",
    test: ["raft/src/node/leaving.test.ts", "do not pass leaderships back and forth"],
  },
  {
    name: "slowFirstElection",
    file: "raft/src/node/first-election.ts",
    find: "this.#waiting.add(group);",
    replace: "",
    breaks: "after a restart of all, groups wait for an election timeout",
    test: ["raft/src/node/elections.test.ts", "come at once when all processes were restarted"],
  },
  {
    name: "waitsForSilentLeader",
    file: "client/src/sending/leader-search.ts",
    find: "waitedMs < SILENCE_MS",
    replace: "true",
    breaks: "a client waits for a silent leader though another one leads",
    test: ["client/src/sending/sender.test.ts", "finds the next leader soon"],
  },
];
