import assert from "node:assert/strict";
import { RheaError } from "@rhea/common";
import * as pb from "@rhea/proto";
import { KeyValue } from "@rhea/proto/etcd";
import { ruleOf } from "../region/commands/table.js";
import { resultOfFailure } from "./failures.js";
import { METHOD_RULES } from "./methods.js";
import { COMMANDS, READS, describeCommand } from "./operations.js";

describe("the audit log's classification", () => {
  it("covers every method of every service", () => {
    const services = Object.entries(pb).filter(([name]) => name.endsWith("Methods"));
    const paths = services.flatMap(([, methods]) =>
      Object.values(methods as Record<string, { path: string }>).map(({ path }) => path),
    );
    assert.deepEqual(
      paths.filter((path) => METHOD_RULES.get(path) === undefined),
      [],
    );
    assert.equal(paths.length, METHOD_RULES.size);
  });

  it("covers every kind of command and read", () => {
    assert.deepEqual(Object.keys(COMMANDS).sort(), Object.keys(pb.CommandKind).sort());
    assert.deepEqual(Object.keys(READS).sort(), Object.keys(pb.ReadKind).sort());
  });

  it("records every command that a client may send, except renewals and probes", () => {
    const silent = Object.entries(pb.CommandKind).filter(([, kind]) => {
      const command = pb.Command.decode(pb.toBytes(pb.Command, { kind, entries: [{ ops: pb.TxnOp.TXN_PUT }] }));
      return ["client", "admin"].includes(ruleOf(command).from) && describeCommand(command, false) === undefined;
    });
    assert.deepEqual(
      silent.map(([name]) => name),
      ["CMD_KEEP_LEASE", "CMD_RENEW", "CMD_NOOP"],
    );
  });

  it("takes the keys of a keyspace's import, and neither values nor hashes", () => {
    const { Manage } = pb.KeyspaceMethods;
    const [key, value] = [Buffer.from("k"), Buffer.from("secret")];
    const keys = [pb.toBytes(KeyValue, { key, value })];
    const request = {
      name: "a",
      action: pb.KeyspaceAction.KEYSPACE_LOAD,
      keys,
      passwordHash: "secret",
      auth: { users: [value] },
    };
    assert.deepEqual(METHOD_RULES.get(Manage.path)?.(Manage.decodeRequest(Manage.encodeRequest(request))), {
      keyspace: "a",
      keys: [key],
      details: { action: "load", settings: null },
    });
  });

  it("skips a redirect, unless the write may have been applied", () => {
    assert.equal(resultOfFailure(new RheaError("NOT_LEADER", "")), undefined);
    const deposed = new RheaError("NOT_LEADER", "", { details: { maybeApplied: true } });
    assert.deepEqual(resultOfFailure(deposed), { outcome: "unknown", code: "NOT_LEADER" });
  });
});
