// Loaded into a store before its program. Prints every long turn of the event loop, in CPU time of its thread: busy
// cores do not change that.
import { openSync, readSync } from "node:fs";

const LONG_MS = 20;
const file = openSync("/proc/thread-self/schedstat", "r");
const text = Buffer.alloc(32);
const usedMs = () => Number.parseInt(text.toString("latin1", 0, readSync(file, text, 0, text.length, 0))) / 1e6;

let lastMs = usedMs();
setInterval(() => {
  const nowMs = usedMs();
  if (nowMs - lastMs > LONG_MS) console.error(`a turn took ${(nowMs - lastMs).toFixed()} ms`);
  lastMs = nowMs;
}, 4).unref();
