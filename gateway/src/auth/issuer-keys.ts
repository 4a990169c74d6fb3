/**
 * Finds an issuer's keys by OIDC discovery, and keeps them. jose's remote key set would make requests wait for each
 * renewal, and fail them all while the issuer is down.
 */
import * as http from "node:http";
import * as https from "node:https";
import { setTimeout as sleep } from "node:timers/promises";
import { RheaError, isLoopbackAddress, type Logger } from "@rhea/common";
import { createLocalJWKSet, type JSONWebKeySet, type JWTVerifyGetKey } from "jose";
import { Problem } from "../http/problem.js";

/** Keys of this age are renewed in the background, which ends the tokens of a withdrawn key. */
const RENEW_MS = 60_000;
/** While the issuer is down, keys stay in use up to this age. */
const MAX_AGE_MS = 3_600_000;
/** Between fetches, since anybody can cause one with a token of an unknown key. */
const PAUSE_MS = 1_000;
/** For both documents together. */
const TIMEOUT_MS = 4_000;
const MAX_DOCUMENT_BYTES = 1 << 20;

export type KeySet = JWTVerifyGetKey;

interface Source {
  readonly name: string;
  readonly url: string;
  readonly certificateAuthority?: string;
  readonly jwks?: object;
}

function isSecure(text: string, allowsLoopback: boolean): boolean {
  const { protocol, hostname } = URL.parse(text) ?? {};
  return protocol === "https:" || (allowsLoopback && protocol === "http:" && isLoopbackAddress(`${hostname ?? ""}:1`));
}

/** Follows no redirect. */
async function getJson(url: string, ca: string | undefined, signal: AbortSignal): Promise<Record<string, unknown>> {
  const options = { ca, signal, agent: false, headers: { accept: "application/json", "user-agent": "rhea-gateway" } };
  const response = await new Promise<http.IncomingMessage>((resolve, reject) => {
    (new URL(url).protocol === "http:" ? http : https).get(url, options, resolve).on("error", reject);
  });
  const chunks: Buffer[] = [];
  let bytes = 0;
  for await (const chunk of response as AsyncIterable<Buffer>) {
    if ((bytes += chunk.length) > MAX_DOCUMENT_BYTES) throw new Error(`${url} has over ${MAX_DOCUMENT_BYTES} bytes`);
    chunks.push(chunk);
  }
  if (response.statusCode !== 200) throw new Error(`${url} answered with status ${response.statusCode ?? 0}`);
  try {
    return { ...(JSON.parse(Buffer.concat(chunks).toString()) as object) };
  } catch (cause) {
    throw new Error(`${url} is not JSON`, { cause });
  }
}

export class IssuerKeys {
  readonly #source: Source;
  readonly #logger: Logger;
  readonly #fixed: KeySet | undefined;
  #fetched: { readonly keys: KeySet; readonly atMs: number } | undefined;
  #fetching: Promise<KeySet> | undefined;
  #lastAttemptMs = -Infinity;
  #isFailing = false;

  /** Throws for a URL that is not https, and for a malformed key set. */
  constructor(source: Source, logger: Logger) {
    this.#source = source;
    this.#logger = logger;
    this.#fixed = source.jwks && createLocalJWKSet(source.jwks as JSONWebKeySet);
    if (!isSecure(source.url, true)) throw new RheaError("INVALID_CONFIG", `${source.url} is no https URL`);
  }

  /** Never waits. Undefined if there are no keys, or they are too old. */
  current(): KeySet | undefined {
    if (this.#fetched === undefined) return this.#fixed;
    const ageMs = performance.now() - this.#fetched.atMs;
    if (ageMs > RENEW_MS && this.#fetching === undefined) this.fetch().catch(() => undefined); // it logs its failure
    return ageMs > MAX_AGE_MS ? undefined : this.#fetched.keys;
  }

  /** Concurrent callers share one fetch. Rejects with UNAVAILABLE. */
  async fetch(): Promise<KeySet> {
    return this.#fixed ?? (this.#fetching ??= this.#fetchSoon().finally(() => (this.#fetching = undefined)));
  }

  async #fetchSoon(): Promise<KeySet> {
    await sleep(Math.max(0, this.#lastAttemptMs + PAUSE_MS - performance.now()));
    const signal = AbortSignal.timeout(TIMEOUT_MS);
    try {
      this.#fetched = { keys: await this.#discover(signal), atMs: performance.now() };
      this.#isFailing = false;
      return this.#fetched.keys;
    } catch (error) {
      const why = signal.aborted ? `no answer within ${TIMEOUT_MS} ms` : RheaError.from(error).message;
      const detail = `the gateway cannot fetch the keys of the issuer ${this.#source.name}: ${why}`;
      if (!this.#isFailing) this.#logger.log("warn", detail);
      this.#isFailing = true;
      throw new Problem("UNAVAILABLE", detail);
    } finally {
      this.#lastAttemptMs = performance.now();
    }
  }

  async #discover(signal: AbortSignal): Promise<KeySet> {
    const { url, certificateAuthority: ca } = this.#source;
    const document = `${url.replace(/\/$/, "")}/.well-known/openid-configuration`;
    const { issuer, jwks_uri: keysUrl } = await getJson(document, ca, signal);
    if (issuer !== url) throw new Error(`${document} is of the issuer ${String(issuer).slice(0, 200)}, not of ${url}`);
    if (typeof keysUrl !== "string" || !isSecure(keysUrl, url.startsWith("http:")))
      throw new Error(`${document} has no https URL as its jwks_uri`);
    const { keys } = await getJson(keysUrl, ca, signal);
    return createLocalJWKSet({ keys } as JSONWebKeySet);
  }
}
