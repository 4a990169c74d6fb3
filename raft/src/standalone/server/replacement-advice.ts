/** Errors about a lost or damaged directory come from code that stores share, and end with advice for a store. */
import { RheaError } from "@rhea/common";
import type { Settings } from "./settings.js";

/** Returns the error with the steps that replace a member of a standalone group, if it needs them. */
export function withReplacementAdvice(error: RheaError, { address, dataDirectory, logDirectory }: Settings): RheaError {
  const cause = error.details.storeLoss;
  if (error.code !== "DISK_LOST" && cause === undefined) return error;
  const isLogApart = !logDirectory.startsWith(`${dataDirectory}/`);
  const directories = isLogApart ? `both ${dataDirectory} and ${logDirectory}` : dataDirectory;
  const message =
    `${cause ?? error.message}. Check dataDirectory, logDirectory and their mounts. If the data is ` +
    `lost, call removePeer for ${address} at the leader, empty ${directories}, start with \`join: true\`, and call addPeer`;
  return new RheaError(error.code, message, { details: error.details, cause: error.cause });
}
