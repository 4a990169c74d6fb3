import { fileURLToPath } from "node:url";

/** The directory of our own transcripts. */
export const OWN_TRANSCRIPTS: string = fileURLToPath(new URL("../../../testdata", import.meta.url));

/**
 * Returns the directory of etcd's published transcripts that `RAFT_TESTDATA` names, such as a checkout of etcd-io/raft.
 */
export function publishedTranscripts(): string | undefined {
  return process.env["RAFT_TESTDATA"] || undefined;
}
