import assert from "node:assert/strict";
import { RelayEnd } from "@rhea/proto";
import { outcomeOf } from "./replica-call.js";
import { CODE, ERRORS, isOneOf, presumedKind } from "./status.js";

describe("a status from another store", () => {
  it("is recognized whatever its text", () => {
    for (const error of Object.values(ERRORS)) {
      const relayed = RelayEnd.decode(RelayEnd.encode({ ...outcomeOf(error), message: "reworded" }).finish());
      assert.deepEqual(
        Object.values(ERRORS).filter((each) => isOneOf(relayed, each)),
        [error],
      );
    }
  });

  it("without a kind is known by etcd's text, or as a lost replica if it is UNAVAILABLE", () => {
    const { noLeader, tooManyRequests, absent, misdirected, replicaGone, loading } = ERRORS;
    const sent = [
      noLeader,
      tooManyRequests,
      absent,
      misdirected,
      replicaGone,
      loading,
      { code: CODE.internal, message: "" },
    ];
    assert.deepEqual(
      sent.map((status) => presumedKind({ ...outcomeOf(status), kind: "" })),
      ["noLeader", "tooManyRequests", "absent", "replicaGone", "replicaGone", "", ""],
    );
  });
});
