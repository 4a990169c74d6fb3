/** bcrypt in a worker thread: a hash takes about 80 ms of JavaScript, which would stall every region of the store. */
import { once } from "node:events";
import { Worker } from "node:worker_threads";
import { BCRYPT, type Bcrypt } from "../password-hash.js";

/** The worker is a bundle of its own (scripts/setup/bundle.mjs). This path reaches it from both src and dist. */
const WORKER = "../../dist/bin/bcrypt-worker.js";
/** An idle worker ends after this time, to free its memory. */
const IDLE_MS = 30_000;

/**
 * Computes one hash at a time. The worker starts on demand, is replaced after a failure, and keeps the process alive
 * only while it works.
 */
export function bcryptInWorker(): Bcrypt {
  let idle: { readonly worker: Worker; readonly timer: NodeJS.Timeout } | undefined;
  let previous: Promise<unknown> = Promise.resolve();
  const compute: Bcrypt = async (password, salt) => {
    const worker = idle?.worker ?? new Worker(new URL(WORKER, import.meta.url), { execArgv: [] });
    clearTimeout(idle?.timer);
    idle = undefined;
    worker.ref();
    // bcrypt ignores the rest, and a login may carry megabytes. One more character keeps a surrogate pair whole.
    worker.postMessage([password.slice(0, BCRYPT.maxPasswordBytes + 1), salt]);
    const [hash] = (await once(worker, "message")) as [string];
    worker.unref();
    const end = (): void => {
      idle = undefined;
      void worker.terminate();
    };
    idle = { worker, timer: setTimeout(end, IDLE_MS).unref() };
    return hash;
  };
  return (password, salt) => {
    const hash = previous.then(() => compute(password, salt));
    previous = Promise.allSettled([hash]);
    return hash;
  };
}
