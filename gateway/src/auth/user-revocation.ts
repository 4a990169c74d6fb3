/**
 * Checks one user's client certificates against the cluster's revocations. The stores cannot, because they see only the
 * gateway's own certificate of that user. It also learns from PD which subjects have been removed.
 */
import { X509Certificate } from "node:crypto";
import { readFile } from "node:fs/promises";
import { setTimeout as sleep } from "node:timers/promises";
import { RheaError, subjectId, type Subject } from "@rhea/common";
import { issuedAtMs } from "@rhea/rpc";
import type { RevocationSource } from "./revocation-source.js";

const POLL_MS = 2_000;
/** How long the first login waits for PD, before the gateway's files decide alone. */
const FIRST_ANSWER_MS = 500;

export class UserRevocation {
  readonly #source: RevocationSource;
  readonly #ownCertFile: string;
  readonly #timer = setInterval(() => this.#poll(), POLL_MS).unref();
  /**
   * Certificates whose validity began before this Unix time are revoked. Undefined until the cluster has answered. It
   * never decreases, and stays in force while the cluster is unreachable.
   */
  #beforeMs: number | undefined;
  /** The cluster has refused the gateway's own certificate since, so that answer is outdated. */
  #isRefused = false;
  #lookup: Promise<number> | undefined;
  readonly #firstAnswer: Promise<unknown>;

  /** `source` calls with the certificate in `ownCertFile`. */
  constructor(source: RevocationSource, ownCertFile: string) {
    this.#source = source;
    this.#ownCertFile = ownCertFile;
    this.#poll();
    this.#firstAnswer = Promise.race([Promise.allSettled([this.#lookup]), sleep(FIRST_ANSWER_MS)]);
  }

  /** Whether PD still lists one of the subjects. */
  async listsAny(subjects: readonly Subject[]): Promise<boolean> {
    await this.#firstAnswer;
    return subjects.some((subject) => this.#source.subjectIds?.includes(subjectId(subject)) ?? true);
  }

  /** Rejects if only the cluster can tell, and does not answer. */
  async revokes(notBeforeMs: number): Promise<boolean> {
    if (this.#isRefused) return notBeforeMs < (await this.#lookUp());
    if (this.#beforeMs !== undefined) return notBeforeMs < this.#beforeMs;
    // If a certificate at least as new as the gateway's is revoked, so is the gateway's, and the stores refuse that.
    if (notBeforeMs >= issuedAtMs(new X509Certificate(await readFile(this.#ownCertFile)))) return false;
    return notBeforeMs < (await this.#lookUp());
  }

  close(): void {
    clearInterval(this.#timer);
    this.#source.close();
  }

  #poll(): void {
    this.#lookUp().catch((error: unknown) => {
      if (RheaError.from(error).code === "PERMISSION_DENIED") this.#isRefused = true;
    });
  }

  #lookUp(): Promise<number> {
    this.#lookup ??= this.#source
      .beforeMs()
      .then((beforeMs) => {
        this.#isRefused = false;
        this.#beforeMs = Math.max(this.#beforeMs ?? 0, beforeMs);
        return this.#beforeMs;
      })
      .finally(() => (this.#lookup = undefined));
    return this.#lookup;
  }
}
