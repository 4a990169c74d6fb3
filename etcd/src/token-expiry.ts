/**
 * Expires login tokens on the store that has the client's connection. As with etcd's simple tokens, each store counts
 * a token's idle time by itself, from the login or from the last use that it has seen, and forgets it at a restart.
 */
import { createHash } from "node:crypto";
import type { Host } from "./host.js";
import { timesOf } from "./state/tokens.js";

/** The default of etcd's `--auth-token-ttl`. */
export const TOKEN_IDLE_MS = 300_000;
/** Tokens are not verified here, so made-up ones count too. Beyond a limit, use does not extend further tokens. */
const MAX_TOKENS = { ofKeyspace: 8_192, ofStore: 65_536 } as const;
const SWEEP_MS = 10_000;

export class TokenExpiry {
  readonly #host: Pick<Host, "clock">;
  /** The Unix time of the last use, by keyspace and the token's hash. */
  readonly #usedAtMs = new Map<string, Map<string, number>>();
  #count = 0;
  #sweptAtMs = 0;

  constructor(host: Pick<Host, "clock">) {
    this.#host = host;
  }

  /** Returns false if the token has expired. Otherwise its idle time starts again. */
  use(keyspace: string, token: string): boolean {
    const times = timesOf(token);
    if (times === undefined) return true; // there is none, or the replica refuses it
    const nowMs = this.#host.clock.wallMs();
    if ("expiresAtMs" in times) return nowMs < times.expiresAtMs;
    if (Math.abs(nowMs - this.#sweptAtMs) >= SWEEP_MS) this.#sweep(nowMs);
    const hash = createHash("sha256").update(token).digest("base64");
    const known = this.#usedAtMs.get(keyspace) ?? new Map<string, number>();
    const usedAtMs = known.get(hash);
    if (nowMs >= Math.max(times.issuedAtMs, usedAtMs ?? 0) + TOKEN_IDLE_MS) return false;
    if (usedAtMs === undefined) {
      if (known.size >= MAX_TOKENS.ofKeyspace || this.#count >= MAX_TOKENS.ofStore) return true;
      this.#count++;
    }
    this.#usedAtMs.set(keyspace, known.set(hash, nowMs));
    return true;
  }

  #sweep(nowMs: number): void {
    this.#sweptAtMs = nowMs;
    for (const [keyspace, known] of this.#usedAtMs) {
      for (const [hash, usedAtMs] of known) if (nowMs >= usedAtMs + TOKEN_IDLE_MS && known.delete(hash)) this.#count--;
      if (known.size === 0) this.#usedAtMs.delete(keyspace);
    }
  }
}
