import assert from "node:assert/strict";
import { nameFields } from "./field-names.js";

describe("a job's message in a condition", () => {
  for (const [subject, message, expected] of [
    ["cluster", "choose one with --source-cluster; a", "choose one with restoreFrom.sourceClusterId; a"],
    [
      "cluster",
      "or set --id to a point from rheactl backup list --points",
      "or set restoreFrom.id to a point from rheactl backup list --points",
    ],
    ["keyspace", "choose an earlier point with --at", "choose an earlier point with restoreFrom.time"],
    ["keyspace", "at 12:00:00Z (--id p)", "at 12:00:00Z (restoreFrom.id p)"],
    ["keyspace", "choose one with --source-cluster", "choose one with rheactl restore --source-cluster"],
    [
      "backup",
      "change --to, or remove --encryption-key-file",
      "change backup.destination, or remove encryptionKeySecret",
    ],
    ["backup", '--schedule: "a --to" given for s3://a--to', 'backup.schedule: "a --to" given for s3://a--to'],
    ["cluster", "run rheactl restore. Or use --at", "run rheactl restore. Or use restoreFrom.time"],
    [
      "cluster",
      "choose a --prefix, or use --replace",
      "choose a --prefix (of rheactl restore), or use rheactl restore --replace",
    ],
  ] as const)
    it(`reads: ${expected}`, () => assert.equal(nameFields(message, subject), expected));

  it("keeps the commands that it quotes", () => {
    for (const message of [
      "run rheactl restore --bootstrap=if-exists --at 12:00:00.5Z",
      "see rheactl --pd a:1,b:1 backup history --keyspace k",
      'see rheactl backup history "a, (b)" --keyspace k',
      "run etcdctl auth enable --user root, then `tool --id 1` or 'tool --to x'",
      "PD was started with --await-restore",
    ])
      for (const subject of ["backup", "cluster", "keyspace"] as const)
        assert.equal(nameFields(message, subject), message);
  });
});
