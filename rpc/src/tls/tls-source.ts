/**
 * Certificates from files, kept up to date: the files are looked at every second, and what is good in them is taken over without a restart.
 * A pair of files that do not belong together (caught half-way through a change) or garbage never takes the
 * certificate in force away. It watches by `stat` through the given paths, so that Kubernetes' swap of the `..data` link is seen like a rename.
 */
import { X509Certificate, createPrivateKey } from "node:crypto";
import { readFileSync, statSync, type Stats } from "node:fs";
import { readFile, stat } from "node:fs/promises";
import { createSecureContext, type SecureContext, type SecureContextOptions } from "node:tls";
import {
  RheaError,
  callerOf,
  decodeLeniently,
  silentLogger,
  type Caller,
  type Logger,
  type TlsFiles,
} from "@rhea/common";
import { expandHome } from "@rhea/common/env-node";
import { SCREENED_TLS } from "./handshake-filter.js";

/** How often the files are looked at, in ms. */
const RELOAD_MS = 1_000;

/** What the files hold, checked. */
interface TlsMaterial {
  /** For servers; it holds the least protocol version too. */
  readonly options: SecureContextOptions;
  /** The same for connections. */
  readonly context: SecureContext;
  readonly trusted: readonly X509Certificate[];
  /** Serial number, issuer and expiry of the own certificate, for messages. */
  readonly identity: string;
  /** Who the own certificate names; undefined if it names no role. */
  readonly owner: Caller | undefined;
}

type Texts = readonly [ca: string, cert: string, key: string];

function pathsOf({ caFile, certFile, keyFile }: TlsFiles): readonly [string, string, string] {
  return [expandHome(caFile), expandHome(certFile), expandHome(keyFile)];
}

function refuse(file: string, what: string, cause?: unknown): RheaError {
  return new RheaError("INVALID_CONFIG", `TLS file ${file}: ${what}`, { cause, details: { file } });
}

/** Every certificate of a PEM text. OpenSSL skips what it cannot read in a bundle; here that is an error. */
function certificates(file: string, text: string): X509Certificate[] {
  const blocks = text.match(/-----BEGIN CERTIFICATE-----[^-]*-----END CERTIFICATE-----/g) ?? [];
  const begins = text.split("-----BEGIN ").length - 1;
  if (blocks.length === 0 || blocks.length !== begins) {
    throw refuse(file, `${blocks.length} whole PEM certificates in ${begins} PEM blocks: expected only certificates`);
  }
  return blocks.map((block, i) => {
    try {
      return new X509Certificate(block);
    } catch (cause) {
      throw refuse(file, `certificate ${i + 1} cannot be read: ${RheaError.from(cause).message}`, cause);
    }
  });
}

function check(files: TlsFiles, [ca, cert, key]: Texts): TlsMaterial {
  const trusted = certificates(files.caFile, ca);
  const [leaf] = certificates(files.certFile, cert);
  let privateKey;
  try {
    privateKey = createPrivateKey(key);
  } catch (cause) {
    throw refuse(files.keyFile, `it holds no private key in PEM: ${RheaError.from(cause).message}`, cause);
  }
  if (leaf?.checkPrivateKey(privateKey) !== true) {
    throw refuse(files.keyFile, `the key does not match the certificate in ${files.certFile}`);
  }
  // Anybody may ask for a key exchange: only those that cost little.
  const options: SecureContextOptions = { ca, cert, key, ...SCREENED_TLS, ecdhCurve: "X25519:P-256" };
  const identity = `serial ${leaf.serialNumber}, issuer ${leaf.issuer.replaceAll("\n", ", ")}, valid to ${leaf.validTo}`;
  try {
    return { options, context: createSecureContext(options), trusted, identity, owner: callerOf(leaf.subjectAltName) };
  } catch (cause) {
    throw refuse(files.certFile, RheaError.from(cause).message, cause);
  }
}

function signature(stats: readonly Stats[]): string {
  return stats.map((each) => [each.dev, each.ino, each.size, each.mtimeMs, each.ctimeMs].join(" ")).join("; ");
}

/** Watches the files only while it is retained; its timer does not keep the process alive. */
export class TlsSource {
  readonly #files: TlsFiles;
  readonly #logger: Logger;
  readonly #reloadMs: number;
  readonly #listeners = new Set<(material: TlsMaterial) => void>();
  #material: TlsMaterial;
  #seen: string;
  #complaint: string | undefined;
  #timer: NodeJS.Timeout | undefined;
  #isLooking = false;

  /** Reads the files. Throws INVALID_CONFIG with the file's name for one that is absent, garbage or no match. */
  constructor(
    files: TlsFiles,
    options: { readonly logger?: Logger | undefined; readonly reloadMs?: number | undefined },
  ) {
    this.#files = files;
    this.#logger = options.logger ?? silentLogger;
    this.#reloadMs = options.reloadMs ?? RELOAD_MS;
    const { seen, texts } = this.#readNow();
    this.#material = check(files, texts);
    this.#seen = seen;
  }

  /** What is in force: new connections take it, running ones keep what they began with. */
  get material(): TlsMaterial {
    return this.#material;
  }

  /** Keeps the source looking at its files until the returned function is called; `listener` hears of new material. */
  retain(listener: (material: TlsMaterial) => void): () => void {
    if (this.#listeners.size === 0) {
      this.#lookNow();
      this.#timer = setInterval(() => void this.#look(), this.#reloadMs);
      this.#timer.unref();
    }
    // One entry per caller, also when two pass the same function.
    const own = (material: TlsMaterial): void => {
      listener(material);
    };
    this.#listeners.add(own);
    return () => {
      this.#listeners.delete(own);
      if (this.#listeners.size === 0) clearInterval(this.#timer);
    };
  }

  #readNow(): { seen: string; texts: Texts } {
    const read = (file: string): { stat: Stats; text: string } => {
      try {
        return { stat: statSync(file), text: decodeLeniently(readFileSync(file), file) };
      } catch (cause) {
        throw refuse(file, RheaError.from(cause).message, cause);
      }
    };
    const [ca, cert, key] = pathsOf(this.#files);
    const all = [read(ca), read(cert), read(key)] as const;
    return { seen: signature(all.map((each) => each.stat)), texts: [all[0].text, all[1].text, all[2].text] };
  }

  /** For the first that retains it again: the files may have changed while nobody looked. */
  #lookNow(): void {
    try {
      const { seen, texts } = this.#readNow();
      if (seen !== this.#seen) this.#take(seen, texts);
    } catch (error) {
      this.#complain(error);
    }
  }

  async #look(): Promise<void> {
    if (this.#isLooking) return;
    this.#isLooking = true;
    try {
      const paths = pathsOf(this.#files);
      const before = signature(await Promise.all(paths.map((path) => stat(path))));
      if (before === this.#seen) return;
      const [ca = "", cert = "", key = ""] = await Promise.all(
        paths.map(async (path) => decodeLeniently(await readFile(path), path)),
      );
      // Changed while it was read: what was read may be of two ages. The next look settles it.
      if (signature(await Promise.all(paths.map((path) => stat(path)))) !== before) return;
      this.#take(before, [ca, cert, key]);
    } catch (error) {
      this.#complain(error);
    } finally {
      this.#isLooking = false;
    }
  }

  #take(seen: string, texts: Texts): void {
    this.#seen = seen;
    const { ca, cert, key } = this.#material.options;
    if (texts[0] === ca && texts[1] === cert && texts[2] === key) return;
    this.#material = check(this.#files, texts);
    this.#complaint = undefined;
    this.#logger.log("info", "certificate reloaded", { certificate: this.#material.identity });
    for (const listener of [...this.#listeners]) listener(this.#material);
  }

  #complain(error: unknown): void {
    const message = RheaError.from(error).message;
    if (message === this.#complaint) return;
    this.#complaint = message;
    this.#logger.log("warn", `${message}; keeping the current certificate`, { certificate: this.#material.identity });
  }
}
