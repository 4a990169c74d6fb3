/** `user issue`: the files of a user's Secret, for a cluster without the operator. */
import { X509Certificate, createPrivateKey, type KeyObject } from "node:crypto";
import { existsSync } from "node:fs";
import { mkdir } from "node:fs/promises";
import { join } from "node:path";
import { GATEWAY_URI, RheaError, callerUri } from "@rhea/common";
import { nodeRng, readTextFile } from "@rhea/common/env-node";
import { connectionFiles } from "@rhea/common/kubernetes";
import { describeCertificate, issue, splitPem, type KeyPair } from "@rhea/operator/certificates";
import { RevocationList } from "@rhea/proto";
import { withOutputFile } from "../import-export/output-file.js";
import { outputError } from "../output-error.js";
import { printText, type CommandContext } from "./context.js";
import { durationMs } from "./duration.js";
import { requireUser } from "./users.js";

interface Flags {
  readonly caKey: string;
  readonly valid: string;
  readonly gateway?: string;
  readonly gatewayDir?: string;
}

function readKey(keyFile: string): KeyObject {
  try {
    return createPrivateKey(readTextFile(keyFile));
  } catch (cause) {
    const why = RheaError.from(cause).message;
    throw new RheaError("INVALID_ARGUMENT", `--ca-key: ${keyFile} is no unencrypted private key: ${why}`, { cause });
  }
}

/** The CA of the bundle to which the key belongs. */
function readCa(bundle: string, keyFile: string): KeyPair {
  const key = readKey(keyFile);
  const certPem = splitPem(bundle).find((pem) => new X509Certificate(pem).checkPrivateKey(key));
  if (certPem !== undefined) return { certPem, keyPem: key.export({ type: "pkcs8", format: "pem" }) };
  throw new RheaError("INVALID_ARGUMENT", `--ca-key: ${keyFile} belongs to no certificate in the cluster's CA file`);
}

/** Throws INVALID_ARGUMENT before anything is written. Returns the gateway's list of users, if that lacks this one. */
function checkFolders(name: string, dir: string, { gateway, gatewayDir }: Flags): { "users.json"?: string } {
  const refuse = (message: string): RheaError => new RheaError("INVALID_ARGUMENT", message);
  const wrong = gateway?.split(",").find((url) => !url.startsWith("https://") || !URL.canParse(url));
  if (wrong !== undefined) throw refuse(`--gateway: ${JSON.stringify(wrong)} is no https URL`);
  const earlier = existsSync(join(dir, "tls.crt")) && describeCertificate(readTextFile(join(dir, "tls.crt"))).uris;
  if (earlier && !earlier.some((uri) => uri.endsWith(`/client/${name}`)))
    throw refuse(`${dir} has another's certificate: give ${name} a folder of its own`);
  if (gatewayDir === undefined) {
    if (gateway === undefined && !existsSync(join(dir, "endpoints"))) return {};
    throw refuse(`the gateway needs a current certificate of ${name} too: give its --users-dir as --gateway-dir`);
  }
  const path = join(gatewayDir, "users.json");
  try {
    const users = existsSync(path) ? (JSON.parse(readTextFile(path)) as { name: string }[]) : [];
    return users.some((user) => user.name === name)
      ? {}
      : { "users.json": JSON.stringify([...users, { name }], null, 2) };
  } catch (cause) {
    throw refuse(`${path} is no list of users: ${RheaError.from(cause).message}`);
  }
}

async function writeFolder(dir: string, files: Readonly<Record<string, string>>): Promise<void> {
  await mkdir(dir, { recursive: true, mode: 0o700 }).catch((error: unknown) => {
    throw outputError(dir, error);
  });
  for (const [file, text] of Object.entries(files)) await withOutputFile(join(dir, file), (append) => append(text));
}

export async function issueCredentials(
  context: CommandContext,
  name: string,
  dir: string,
  flags: Flags,
): Promise<void> {
  const validMs = durationMs(flags.valid, "--valid");
  const gatewayFiles = checkFolders(name, dir, flags);
  const { pd, stores, tls } = await context.target();
  if (tls === undefined)
    throw new RheaError("OPERATION_REFUSED", "the cluster has no TLS, so it needs no certificates");
  const bundle = readTextFile(tls.caFile);
  const ca = readCa(bundle, flags.caKey);
  const admin = await context.admin();
  await requireUser(admin, name);
  const { clusterId, config } = await admin.clusterInfo();
  const holder = { role: "client", name };
  const request = {
    ca,
    commonName: name.slice(0, 64),
    uri: callerUri({ clusterId, ...holder }),
    dnsNames: [],
    ipAddresses: [],
    usages: "client" as const,
    revokedBeforeMs: new RevocationList(config?.revocations?.list).beforeMs(holder),
    nowMs: Date.now(),
    validMs,
    rng: nodeRng,
  };
  const { certPem, keyPem } = await issue(request);
  const intermediate = describeCertificate(ca.certPem).isSelfSigned ? "" : ca.certPem;
  if (flags.gatewayDir !== undefined) {
    const own = await issue({ ...request, secondUri: GATEWAY_URI });
    await writeFolder(flags.gatewayDir, {
      "ca.crt": bundle,
      [`user-${name}.key`]: own.keyPem,
      [`user-${name}.crt`]: own.certPem + intermediate,
      ...gatewayFiles,
    });
  }
  await writeFolder(dir, {
    ...connectionFiles({ clusterId, pd, stores }, true),
    ...(flags.gateway !== undefined && { endpoints: flags.gateway }),
    "ca.crt": bundle,
    "tls.key": keyPem,
    "tls.crt": certPem + intermediate,
  });
  const expires = new Date(describeCertificate(certPem).notAfterMs).toISOString();
  await printText(context, { name, dir, expires }, `wrote ${dir}: the certificate of ${name} expires at ${expires}\n`);
}
