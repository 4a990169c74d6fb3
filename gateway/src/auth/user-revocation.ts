/**
 * Checks one user's client certificates against PD's revocations. The stores cannot, because they see only the
 * gateway's own certificate of that user.
 */
import { X509Certificate } from "node:crypto";
import { readFile } from "node:fs/promises";
import type { Admin } from "@rhea/client";
import { RheaError } from "@rhea/common";
import { issuedAtMs } from "@rhea/rpc";

const POLL_MS = 2_000;

export class UserRevocation {
  readonly #admin: Admin;
  readonly #ownCertFile: string;
  readonly #timer = setInterval(() => this.#poll(), POLL_MS).unref();
  /**
   * Certificates whose validity began before this Unix time are revoked. Undefined until PD has answered. It never
   * decreases, and stays in force while PD is unreachable.
   */
  #beforeMs: number | undefined;
  /** PD has refused the gateway's own certificate since, so that answer is outdated. */
  #isRefused = false;
  #lookup: Promise<number> | undefined;

  /** `admin` calls with the certificate in `ownCertFile`. */
  constructor(admin: Admin, ownCertFile: string) {
    this.#admin = admin;
    this.#ownCertFile = ownCertFile;
    this.#poll();
  }

  /** Rejects if only PD can tell, and does not answer. */
  async revokes(notBeforeMs: number): Promise<boolean> {
    if (this.#isRefused) return notBeforeMs < (await this.#lookUp());
    if (this.#beforeMs !== undefined) return notBeforeMs < this.#beforeMs;
    // If a certificate at least as new as the gateway's is revoked, so is the gateway's, and the stores refuse that.
    if (notBeforeMs >= issuedAtMs(new X509Certificate(await readFile(this.#ownCertFile)))) return false;
    return notBeforeMs < (await this.#lookUp());
  }

  close(): void {
    clearInterval(this.#timer);
  }

  #poll(): void {
    this.#lookUp().catch((error: unknown) => {
      if (RheaError.from(error).code === "PERMISSION_DENIED") this.#isRefused = true;
    });
  }

  #lookUp(): Promise<number> {
    this.#lookup ??= this.#admin
      .clusterInfo({ timeoutMs: POLL_MS })
      // PD shows a user only its own entry.
      .then(({ config }) => {
        this.#isRefused = false;
        this.#beforeMs = Math.max(this.#beforeMs ?? 0, config?.revocations?.list[0]?.beforeMs ?? 0);
        return this.#beforeMs;
      })
      .finally(() => (this.#lookup = undefined));
    return this.#lookup;
  }
}
