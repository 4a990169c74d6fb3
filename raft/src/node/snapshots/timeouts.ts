/** How long the sender and the receiver of a snapshot keep a transfer that makes no progress. */

const TIMEOUT = { minMs: 5_000, maxMs: 300_000, bytesPerMs: 4 * 1024 } as const;
/** The receiver outlasts the sender's last attempt. */
const RECEIVER_EXTRA_MS = 30_000;

/** The sender's timeout. It grows with the size, because a larger snapshot costs more to start over. */
export function senderTimeoutMs(totalBytes: number): number {
  return Math.min(TIMEOUT.minMs + Math.ceil(totalBytes / TIMEOUT.bytesPerMs), TIMEOUT.maxMs);
}

/** Ms without a chunk after which the receiver removes what it has. */
export function receiverTimeoutMs(totalBytes: number): number {
  return senderTimeoutMs(totalBytes) + RECEIVER_EXTRA_MS;
}
