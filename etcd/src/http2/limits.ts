/** What a peer can make the port hold or do. docs/internals/keyspaces.md says what happens at each bound. */

/** How often connections are looked at. Time is counted in looks, so that a process which stood still blames nobody. */
export const LOOK_MS = 5_000;

export const PER_CALL = {
  /** About what an open call takes, beside its messages and headers. */
  ownBytes: 2 << 10,
  /** What a caller may send unasked. A longer request waits for room in `requestBytes`, which costs a round trip. */
  windowBytes: 16 << 10,
  /** As HTTP/2 counts a list of headers, and also as they are sent. */
  headerBytes: 16 << 10,
  /** Path and token, which are kept for as long as the call. */
  keptHeaderBytes: 4 << 10,
  /** From here on `write` returns false. */
  unsentBytes: 64 << 10,
} as const;

export const PER_CONNECTION = {
  calls: 4_096,
  /** Given back as soon as bytes are parsed: it bounds no memory, so calls that wait for room cannot block those that have it. */
  windowBytes: 4 << 20,
  /** Requests that are longer than a call's window, from their first bytes until they are answered. */
  requestBytes: 8 << 20,
  /** Frames beyond one write that wait for the socket. With more, nothing is read. */
  replyBytes: 64 << 10,
  /** A cancelled call frees its place at once, though its work may go on. */
  cancelsPerLook: 8_192,
  /** For a peer that takes none of its answers, or sends nothing of a request for which it has room. */
  stalledLooks: 12,
  /** A silent peer is pinged after so many, and given up after twice as many. */
  silentLooks: 12,
  /** For the peer to close its side after ours. */
  lingerLooks: 2,
  /** An HTTP/1.1 connection without a request is closed after this many ticks. */
  http1IdleTicks: 120,
} as const;

export const PER_KEYSPACE = {
  /** A kube-apiserver opens one for each kind of resource. */
  connections: 2_048,
  calls: 16_384,
  requestBytes: 32 << 20,
  /** Open calls, unfinished requests and unsent answers. */
  heldBytes: 256 << 20,
} as const;

/** What all keyspaces may hold together, in parts of the heap's limit. Most of it is not on the heap, but that limit follows the container's memory. */
export const PORT_HEAP_RATIO = 1 / 4;
