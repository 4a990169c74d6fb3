/** The etcd port's resource limits. docs/internals/keyspaces.md says what happens at each. */

/** The interval of timeout checks. Timeouts count ticks, so that a pause of this process disconnects no client. */
export const TICK_MS = 5_000;

export const PER_CALL = {
  /** Estimated memory of an open call, without messages and headers. */
  overheadBytes: 2 << 10,
  /**
   * The initial stream window. A longer request waits for a reservation from `requestBytes`, which costs a round trip.
   */
  windowBytes: 16 << 10,
  /** Applies to both the decoded header list and the encoded block. */
  headerBytes: 16 << 10,
  /** Path and token, which are kept for as long as the call. */
  retainedHeaderBytes: 4 << 10,
  /** The number of unsent bytes at which `write` starts to return false. */
  unsentBytes: 64 << 10,
} as const;

export const PER_CONNECTION = {
  calls: 4_096,
  /**
   * The connection window. It is replenished as bytes are parsed, so calls that wait for a reservation cannot block
   * those that have one.
   */
  windowBytes: 4 << 20,
  /** Requests longer than a stream window, from their first bytes until their response. */
  requestBytes: 8 << 20,
  /** Reading pauses while the queued frames exceed one socket write by this many bytes. */
  replyBytes: 64 << 10,
  /** Limits rapid resets: a cancelled call frees its stream at once, though its work may continue. */
  cancelsPerTick: 8_192,
  /** The timeout for a peer that reads no responses, or stops sending a request that has a reservation. */
  stalledTicks: 12,
  /** A silent peer is pinged after this many ticks, and disconnected after twice as many. */
  silentTicks: 12,
  /** How long to wait for the peer to close its side after the server has closed its own. */
  lingerTicks: 2,
  /** An HTTP/1.1 connection without a request is closed after this many ticks. */
  http1IdleTicks: 120,
} as const;

export const PER_KEYSPACE = {
  /** A kube-apiserver opens one for each kind of resource. */
  connections: 2_048,
  calls: 16_384,
  requestBytes: 32 << 20,
  /** Open calls, unfinished requests and unsent responses. */
  heldBytes: 256 << 20,
} as const;

/**
 * The port's memory limit for all keyspaces together, as a fraction of the heap limit. Most of this memory is off the
 * heap, but the heap limit follows the container's memory.
 */
export const PORT_HEAP_RATIO = 1 / 4;
