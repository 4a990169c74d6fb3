import type { RheaError } from "./errors.js";

/** A promise with its resolve and reject functions. */
export interface Deferred {
  readonly promise: Promise<void>;
  resolve(): void;
  reject(error: RheaError): void;
}

/** Like `Promise.withResolvers`, except that a rejection is never reported as unhandled. */
export function deferred(): Deferred {
  const result: PromiseWithResolvers<void> = Promise.withResolvers();
  result.promise.catch(() => undefined);
  return result;
}
