/**
 * How many threads of Node's pool LevelDB's readers may occupy. The raft log's fsync needs one too, or the store loses
 * its leaderships.
 */
const POOL = Number(process.env["UV_THREADPOOL_SIZE"]) || 4;

/** An iterator occupies its thread while it skips deleted keys, which no row limit bounds. */
export const SCAN_THREADS = Math.max(1, Math.floor((POOL * 7) / 16));
/** For point reads. Those of apply get one more. */
export const GET_THREADS = Math.max(1, Math.floor(POOL / 4));
