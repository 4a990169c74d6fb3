import type { RheaError } from "./errors.js";

/** A promise with its resolve and reject functions. */
export interface Deferred {
  readonly promise: Promise<void>;
  resolve(): void;
  reject(error: RheaError): void;
}

/** Like `Promise.withResolvers`, except that a rejection is never reported as unhandled. */
export function deferred(): Deferred {
  let resolve: () => void = () => undefined;
  let reject: (error: RheaError) => void = () => undefined;
  const promise = new Promise<void>((onResolve, onReject) => {
    resolve = onResolve;
    reject = onReject;
  });
  promise.catch(() => undefined);
  return { promise, resolve, reject };
}
