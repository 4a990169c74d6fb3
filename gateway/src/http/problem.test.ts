import assert from "node:assert/strict";
import { PartialWriteError } from "@rhea/client";
import { ERROR_CODES, RheaError, type ErrorCode } from "@rhea/common";
import { Problem } from "./problem.js";

function verdictOf(error: RheaError, isWrite = true): string {
  const { status, retryable, outcome, maybeApplied } = Problem.from(error, isWrite).toJSON();
  assert.equal(maybeApplied, ["partial", "unknown"].includes(outcome));
  return `${status} ${outcome}${retryable ? " retryable" : ""}`;
}

const errorOf = (code: ErrorCode, maybeApplied = false) => new RheaError(code, "", { details: { maybeApplied } });

describe("a problem", () => {
  it("says whether to retry, and what became of the write", () => {
    const cases: [RheaError, string][] = [
      [errorOf("CONDITION_FAILED"), "412 final"],
      [errorOf("POLICY_VIOLATION"), "422 invalid"],
      [errorOf("PERMISSION_DENIED"), "403 refused"],
      [errorOf("OPERATION_REFUSED"), "422 refused"],
      [errorOf("DISK_FULL"), "507 refused"],
      [errorOf("PD_RECORDS_LOST"), "503 refused retryable"],
      [errorOf("SERVER_BUSY"), "429 refused retryable"],
      [errorOf("DEADLINE_EXCEEDED"), "503 refused retryable"],
      [errorOf("DEADLINE_EXCEEDED", true), "504 unknown retryable"],
      [errorOf("SESSION_EXPIRED", true), "504 unknown"],
      [errorOf("IDEMPOTENCY_KEY_EXPIRED"), "422 unknown"],
    ];
    for (const [error, expected] of cases) assert.equal(verdictOf(error), expected, error.code);
    assert.equal(verdictOf(errorOf("DISK_FULL"), false), "507 refused retryable");
  });

  it("has a status that proxies retry only if it is retryable and changed nothing", () => {
    for (const code of Object.keys(ERROR_CODES) as ErrorCode[])
      for (const maybeApplied of [false, true])
        assert.match(verdictOf(errorOf(code, maybeApplied)), /^(?!429|503)|refused retryable$/, code);
  });

  it("ends the retries of a write that some regions have applied and another refuses for good", () => {
    const outcome = { applied: [{ index: 0, key: Buffer.from("a") }], notApplied: [], unknown: [] };
    const partial = (code: ErrorCode) => new PartialWriteError("deleteRange", outcome, [], errorOf(code));
    assert.equal(verdictOf(partial("POLICY_VIOLATION")), "422 partial");
    assert.equal(verdictOf(partial("LEADER_NOT_AVAILABLE")), "504 unknown retryable");
  });
});
