/** The last resort. Budgets count by estimate, and an estimate can miss something: this acts on the memory that is really in use. */

/** From so full on, the heaviest keyspace loses its calls; and from so full on, all that may be to blame. Few collections are left by then. */
const FULLNESS = { heaviest: 0.7, all: 0.85 } as const;
/** Calls that count as less of the heap's limit are not to blame. */
const BLAMELESS_RATIO = 1 / 256;
/** Buffers lie beside the heap, whose limit is at most half of the container's memory. */
const WITH_BUFFERS_RATIO = 1.5;
/** V8's limit is for its pages. They usually have room for more, but objects of 128 KiB leave half of each empty for good. */
const PAGES_RATIO = 1.15;

/** For so long its new calls are refused: what it has left behind takes time to go. */
export const SHED_MS = 5_000;
/** What its connections may hold meanwhile, once they have had a moment to hear why their calls end. */
export const SHED_REST_BYTES = 256 << 10;

/** What a full garbage collection has left. */
export interface LiveMemory {
  readonly heapBytes: number;
  /** The heap with its gaps. */
  readonly pageBytes: number;
  readonly bufferBytes: number;
}

/** A keyspace, with the bytes that its calls count as. */
type Weighed = readonly [keyspace: string, bytes: number];

/** The keyspaces that lose their calls. `weigh` is asked only if memory is short. */
export function chooseShed(live: LiveMemory, heapLimitBytes: number, weigh: () => Iterable<Weighed>): Weighed[] {
  const { heapBytes, pageBytes, bufferBytes } = live;
  const fullness =
    Math.max(heapBytes, pageBytes / PAGES_RATIO, (heapBytes + bufferBytes) / WITH_BUFFERS_RATIO) / heapLimitBytes;
  if (fullness < FULLNESS.heaviest) return [];
  const heavy = [...weigh()].filter(([, bytes]) => bytes >= BLAMELESS_RATIO * heapLimitBytes);
  return fullness >= FULLNESS.all ? heavy : heavy.sort((a, b) => b[1] - a[1]).slice(0, 1);
}
