/**
 * Sizes the JavaScript heap of a pod. Node's own choice stays at 2 GiB up to 14Gi of memory, and exceeds small limits.
 */
import { quantityBytes } from "../api/index.js";
import type { Container } from "./pod-template.js";

/** Code, the young generation and LevelDB's buffers need this much outside the old generation. */
const OUTSIDE_HEAP_MIB = 160;
const MIN_HEAP_MIB = 64;
/** The most that Node chooses by itself. */
const NODE_MAX_HEAP_MIB = 4096;

/**
 * Returns Node's flags for the heap. Above MIN_HEAP_MIB, it gets at most half of the memory, which
 * etcd/src/memory-pressure.ts assumes.
 */
export function heapFlags(resources: Container["resources"]): readonly string[] {
  const limit = mibOf(resources?.limits?.["memory"]);
  const request = mibOf(resources?.requests?.["memory"]);
  const flags = (mib: number) => [`--max-old-space-size=${Math.floor(mib)}`];
  if (limit > 0) return flags(Math.max(MIN_HEAP_MIB, Math.min(limit / 2, limit - OUTSIDE_HEAP_MIB)));
  // A pod may use more than it requests, so a request never lowers the heap.
  return request / 2 > NODE_MAX_HEAP_MIB ? flags(request / 2) : [];
}

function mibOf(quantity: unknown): number {
  if (typeof quantity !== "string" && typeof quantity !== "number") return 0;
  return (Number(quantity) || quantityBytes(String(quantity))) / 2 ** 20;
}
