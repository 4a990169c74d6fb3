/**
 * Lets a simulated operator issue certificates. WebCrypto, dynamic imports and the in-memory TLS handshake that
 * verifies a certificate need the real event loop, which a simulation never returns to. Tests only.
 */
import { webcrypto } from "node:crypto";
import { mock } from "node:test";
import { setImmediate } from "node:timers/promises";
import { nodeRng } from "@rhea/common/env-node";
import { createCa } from "@rhea/operator";

const METHODS = ["generateKey", "importKey", "exportKey", "digest", "sign"] as const;
/** The handshake advances by turns of the event loop. One that needs more continues at the next call. */
const HANDSHAKE_TURNS = 10;

/**
 * Returns a function that waits until no WebCrypto call is pending. Virtual time stands still meanwhile, so the
 * machine's speed does not matter. `mock.reset()` ends the tracking.
 */
export async function trackIssuing(): Promise<() => Promise<void>> {
  await createCa({ name: "loads the X.509 library", nowMs: Date.now(), validMs: 1_000, rng: nodeRng });
  const spies = METHODS.map((name) => mock.method(webcrypto.subtle, name).mock);
  return async () => {
    do {
      const results = spies.flatMap(({ calls }) => calls.map(({ result }) => Promise.resolve<unknown>(result)));
      for (const spy of spies) spy.resetCalls();
      await Promise.allSettled(results);
      for (let turn = 0; turn < HANDSHAKE_TURNS; turn++) await setImmediate();
    } while (spies.some((spy) => spy.callCount() > 0));
  };
}
