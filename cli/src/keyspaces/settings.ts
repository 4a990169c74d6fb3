/** A keyspace's settings, from flags. */
import { X509Certificate } from "node:crypto";
import { readFileSync } from "node:fs";
import { resolve } from "node:path";
import { RheaError, decodeText, pemCertificates } from "@rhea/common";
import { parseUntrustedCertificate } from "@rhea/rpc";
import { KEYSPACE_SETTINGS, TENANT_WEIGHT, keyspaceNameProblem, type KeyspaceSettingsInit } from "@rhea/proto";
import { numberWithin } from "../commands/context.js";
import { durationMs } from "../commands/duration.js";
import { sizeBytes } from "../commands/size.js";

export interface SettingsOptions {
  readonly quota?: string;
  readonly weight?: string;
  readonly history?: string;
  readonly progressInterval?: string;
  readonly clientCa?: string;
  readonly clientNames?: string | false;
  readonly passwordLogin?: string;
  readonly tokenTtl?: string;
  readonly maxRequestBytes?: string;
  readonly maxTxnOps?: string;
}

/** Those that are not given are undefined. Throws INVALID_ARGUMENT, also for the name. */
export function settingsOf(cwd: string, name: string, options: SettingsOptions): KeyspaceSettingsInit {
  const problem = keyspaceNameProblem(name);
  if (problem !== undefined) throw new RheaError("INVALID_ARGUMENT", problem);
  const { quota, weight, history, progressInterval, clientCa, clientNames, passwordLogin, maxRequestBytes, maxTxnOps } =
    options;
  if (![undefined, "on", "off"].includes(passwordLogin))
    throw new RheaError(
      "INVALID_ARGUMENT",
      `--password-login: ${JSON.stringify(passwordLogin)} given, expected on or off`,
    );
  const ops = KEYSPACE_SETTINGS.maxTxnOps;
  const time = (text: string | undefined, flag: string, { min, max }: { min: number; max: number }) =>
    text === undefined ? undefined : durationMs(text, flag, { minMs: min, maxMs: max });
  return {
    quotaBytes: quota === undefined ? undefined : sizeBytes(quota, "--quota", KEYSPACE_SETTINGS.quotaBytes),
    weight: weight === undefined ? undefined : numberWithin(weight, "--weight", TENANT_WEIGHT.min, TENANT_WEIGHT.max),
    historyMs: time(history, "--history", KEYSPACE_SETTINGS.historyMs),
    progressMs: time(progressInterval, "--progress-interval", KEYSPACE_SETTINGS.progressMs),
    clientCas: clientCa === undefined ? undefined : { certificates: authorities(cwd, clientCa) },
    clientNames:
      clientNames === undefined ? undefined : { names: clientNames === false ? [] : clientNames.split(/\s*,\s*/) },
    passwordLogin: passwordLogin === undefined ? undefined : passwordLogin === "on",
    tokenTtlMs: time(options.tokenTtl, "--token-ttl", KEYSPACE_SETTINGS.tokenTtlMs),
    maxRequestBytes:
      maxRequestBytes === undefined
        ? undefined
        : sizeBytes(maxRequestBytes, "--max-request-bytes", KEYSPACE_SETTINGS.maxRequestBytes),
    maxTxnOps: maxTxnOps === undefined ? undefined : numberWithin(maxTxnOps, "--max-txn-ops", ops.min, ops.max),
  };
}

/** Reads a text file, such as PEM, as UTF-8. Throws INVALID_ARGUMENT. */
export function readFlagFile(cwd: string, flag: string, path: string): Buffer {
  try {
    return Buffer.from(decodeText(readFileSync(resolve(cwd, path)), path));
  } catch (cause) {
    throw new RheaError("INVALID_ARGUMENT", `${flag} ${path}: ${RheaError.from(cause).message}`, { cause });
  }
}

function authorities(cwd: string, path: string): Buffer[] {
  const refuse = (why: string) => new RheaError("INVALID_ARGUMENT", `--client-ca ${path}: ${why}`);
  const text = readFlagFile(cwd, "--client-ca", path).toString();
  if (text.includes("PRIVATE KEY")) throw refuse("it holds a private key: give the CA's certificate alone");
  const blocks = pemCertificates(text);
  if (blocks.length === 0) throw refuse("it holds no certificate in PEM");
  return blocks.map((block, index) => {
    let certificate: X509Certificate;
    try {
      certificate = parseUntrustedCertificate(new X509Certificate(block).raw);
    } catch (thrown) {
      throw refuse(`certificate ${index + 1} cannot be used: ${RheaError.from(thrown).message}`);
    }
    if (!certificate.ca) throw refuse(`certificate ${index + 1} is not that of a CA`);
    return certificate.raw;
  });
}
