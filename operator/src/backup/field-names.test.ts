import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { parse } from "yaml";
import type { RheaClusterSpec } from "../api/index.js";
import { nameFields } from "./field-names.js";
import { agentJob, argumentsOf, clusterRestoreJob, keyspaceRestoreJob, type Job } from "./jobs.js";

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
    ["keyspace", "choose one with --source-cluster", "choose one with --source-cluster (of rheactl restore)"],
    [
      "backup",
      "change --to, or remove --encryption-key-file",
      "change backup.destination, or remove encryptionKeySecret",
    ],
    ["backup", '--schedule: "a --to" given for s3://a--to', 'backup.schedule: "a --to" given for s3://a--to'],
    ["cluster", "run rheactl restore. Or use --at", "run rheactl restore. Or use restoreFrom.time"],
    ["keyspace", "set --source-cluster=7, then", "set --source-cluster=7 (of rheactl restore), then"],
  ] as const)
    it(`reads: ${expected}`, () => assert.equal(nameFields(message, subject), expected));

  it("names, for each flag of a job, the field that has set it", () => {
    const example = readFileSync(new URL("../../../examples/kubernetes/full.yaml", import.meta.url), "utf8");
    const { spec } = parse(example) as { spec: Required<RheaClusterSpec> & { clusterName: string } };
    Object.assign(spec.standby, { enabled: true });
    Object.assign(spec.restoreFrom, { source: undefined, ifExists: true, id: "p1", keyspace: "old" });
    const { destination } = spec.backup;
    const metadata = { name: "new" };
    const fields = { ...spec, ...destination, metadata, backup: { ...spec.backup, destination: destination.s3?.url } };
    const paths = { directory: String, keyFile: "backup-key", resultFile: "", statusAddress: "" };
    const noField = /^--(yes|skip-if-restored|progress|result-file|status-listen|owner|from|bootstrap|timeout)(=|$)/;
    for (const [subject, job] of [
      ["backup", agentJob(spec.backup, spec.standby)],
      ["cluster", clusterRestoreJob(spec)],
      ["keyspace", keyspaceRestoreJob({ metadata, spec }, spec, "")],
    ] as const)
      for (const arg of argumentsOf(job as Job, paths).filter((each) => each.startsWith("--") && !noField.test(each))) {
        const [path = "", value = "true"] = nameFields(arg, subject).split(": ");
        const field = path
          .split(".")
          .reduce<unknown>((object, name) => (object as Record<string, unknown>)[name], fields);
        assert.equal(String(field).toLowerCase(), value.toLowerCase(), `${subject}: ${arg}`);
      }
  });

  it("lets a restore wait for volumes that grow, and changes no other job", () => {
    const restoreFrom = { source: { s3: { url: "s3://bucket" } } };
    const timeoutWith = (storage: object) =>
      clusterRestoreJob({ restoreFrom, stores: { replicas: 3, storage } })?.flags["timeout"];
    assert.deepEqual([timeoutWith({}), timeoutWith({ maxSize: "80Gi" })], [undefined, "10m"]);
  });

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
