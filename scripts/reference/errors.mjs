// Error codes, as a reference page.
import { ERROR_CODES } from "@rhea/common";
import { code, page, prose, table } from "./markdown.mjs";

export function errorsPage() {
  const rows = Object.entries(ERROR_CODES).map(([name, { exit, grpc, retryable, when }]) => [
    code(name),
    String(exit),
    String(grpc),
    retryable ? "yes" : "no",
    prose(when),
  ]);
  return page("Errors", "common/src/errors.ts", [
    "Every expected failure has one of these codes. The code appears in the client's `RheaError.code`, on the wire, and in the " +
      "last line that `rheactl` writes to standard error. It also determines the exit code of `rheactl` and of the servers. " +
      "The message says what failed and what to do.",
    "A retryable request may succeed later. The client retries it automatically until the call's deadline.",
    table(["Code", "Exit code", "gRPC status", "Retryable", "When"], rows),
  ]);
}
