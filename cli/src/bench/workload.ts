/** The workload of `rheactl bench`: its options, and the choice of calls and keys. Pure. */
import { RheaError, bytesText } from "@rhea/common";
import { numberWithin, wholeNumber } from "../commands/context.js";
import { durationMs } from "../commands/duration.js";
import { sizeBytes } from "../commands/size.js";

export const CALL_KINDS = ["put", "get", "scan"] as const;
export type CallKind = (typeof CALL_KINDS)[number];
export type Distribution = "uniform" | "zipfian" | "sequential";

/** A typo must not fill a cluster that holds real data. */
const MAX_DATA_BYTES = 4 * 2 ** 30;
/** Limits on in-flight calls and their request or response bytes. */
const MAX_IN_FLIGHT_CALLS = 16_384;
const MAX_IN_FLIGHT_BYTES = 512 * 2 ** 20;
/** The skew of YCSB. */
const ZIPF_EXPONENT = 0.99;

/** As typed, with the defaults filled in. */
export interface BenchOptions {
  readonly mix: string;
  readonly distribution: Distribution;
  readonly keys: string;
  readonly valueSize: string;
  readonly scanLength: string;
  readonly concurrency: string;
  readonly rate?: string;
  readonly duration: string;
  readonly prefix?: string;
}

export interface Workload {
  /** Shares that add up to 1. */
  readonly mix: Readonly<Record<CallKind, number>>;
  readonly distribution: Distribution;
  readonly keys: number;
  readonly valueBytes: number;
  readonly scanLength: number;
  readonly loadModel: { readonly outstanding: number } | { readonly perSecond: number };
  readonly seconds: number;
  /** At a fixed rate, a call that is due while this many wait is not sent. */
  readonly maxInFlight: number;
}

function parseMix(text: string): Workload["mix"] {
  const shares: Partial<Record<CallKind, number>> = {};
  const refusal = new RheaError(
    "INVALID_ARGUMENT",
    `--mix: ${JSON.stringify(text)} given, expected shares of put, get and scan, such as put=10,get=90`,
  );
  for (const part of text.split(",")) {
    const [name, share = "1"] = part.split(/=(.*)/s, 2);
    const kind = CALL_KINDS.find((known) => known === name);
    if (kind === undefined || kind in shares) throw refusal;
    shares[kind] = wholeNumber(share, `--mix ${kind}`, 0);
  }
  const { put = 0, get = 0, scan = 0 } = shares;
  const sum = put + get + scan;
  if (sum === 0) throw refusal;
  return { put: put / sum, get: get / sum, scan: scan / sum };
}

/** Checks the options. Throws INVALID_ARGUMENT. */
export function workloadOf(options: BenchOptions): Workload {
  const mix = parseMix(options.mix);
  const keys = numberWithin(options.keys, "--keys", 1, 10_000_000);
  const valueBytes = sizeBytes(options.valueSize, "--value-size", { min: 0, max: 6 * 2 ** 20 });
  const scanLength = numberWithin(options.scanLength, "--scan-length", 1, 10_000);
  if (keys * valueBytes > MAX_DATA_BYTES) {
    const sizes = `${bytesText(keys * valueBytes)}, ${bytesText(MAX_DATA_BYTES)} are allowed`;
    throw new RheaError("INVALID_ARGUMENT", `bench: ${keys} values of ${valueBytes} bytes are ${sizes}: lower --keys`);
  }
  const callBytes = (valueBytes + 100) * (mix.scan > 0 ? Math.min(keys, scanLength) : 1);
  const maxInFlight = Math.max(1, Math.min(MAX_IN_FLIGHT_CALLS, Math.floor(MAX_IN_FLIGHT_BYTES / callBytes)));
  const loadModel =
    options.rate === undefined
      ? {
          outstanding: numberWithin(
            options.concurrency,
            `--concurrency, for calls of ${bytesText(callBytes)}`,
            1,
            maxInFlight,
          ),
        }
      : { perSecond: numberWithin(options.rate, "--rate", 1, 1_000_000) };
  const seconds = durationMs(options.duration, "--duration", { minMs: 1_000, maxMs: 86_400_000 }) / 1_000;
  return { mix, distribution: options.distribution, keys, valueBytes, scanLength, loadModel, seconds, maxInFlight };
}

/** The kind of call for a random number in [0, 1). */
export function kindAt(mix: Workload["mix"], random: number): CallKind {
  if (random < mix.put) return "put";
  return random < mix.put + mix.get || mix.scan === 0 ? "get" : "scan";
}

/** Returns a source of key numbers in [0, keys). `random` gives numbers in [0, 1). */
export function keyChooser(distribution: Distribution, keys: number, random: () => number): () => number {
  switch (distribution) {
    case "uniform":
      return () => Math.floor(random() * keys);
    case "zipfian":
      return zipfian(keys, random);
    case "sequential": {
      let next = 0;
      return () => next++ % keys;
    }
  }
}

/** Key 0 is the most frequent. Gray et al., "Quickly generating billion-record synthetic databases", 1994. */
function zipfian(keys: number, random: () => number): () => number {
  let zeta = 0;
  for (let rank = 1; rank <= keys; rank++) zeta += rank ** -ZIPF_EXPONENT;
  const zetaOfTwo = 1 + 2 ** -ZIPF_EXPONENT;
  const eta = (1 - (2 / keys) ** (1 - ZIPF_EXPONENT)) / (1 - zetaOfTwo / zeta);
  return () => {
    const at = random();
    if (at * zeta < 1) return 0;
    if (at * zeta < zetaOfTwo || keys === 2) return 1;
    return Math.min(keys - 1, Math.floor(keys * (eta * at - eta + 1) ** (1 / (1 - ZIPF_EXPONENT))));
  };
}
