/** Connects the operator to a cluster through its placement driver (PD), with credentials from a Secret. */
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { createClient, type Admin } from "@rhea/client";
import { connectAdmin } from "@rhea/client/env-node";
import type { TlsFiles } from "@rhea/common";
import { nodeClock, nodeRng, nodeScheduler } from "@rhea/common/env-node";
import { grpcNet } from "@rhea/rpc";
import { claimPrefix, nativeStore, type DataStore } from "@rhea/resources/data";
import type { PdTarget, PrefixStore } from "../platforms/kubernetes/index.js";

const TIMEOUT_MS = 3_000;

/** Creates an admin client. */
export function connectPd({ addresses, clusterId, dial, tls }: PdTarget): Admin {
  const credentials = tls && writeCredentials(tls);
  const admin = connectAdmin({
    pd: [...addresses],
    clusterId,
    timeoutMs: TIMEOUT_MS,
    dial,
    tls: credentials?.files,
    credentialsDir: false,
  });
  return {
    ...admin,
    close() {
      admin.close();
      credentials?.remove();
    },
  };
}

/** Creates a client of the native store, which connects at its first call. `files` stand in for `target.tls`. */
export function connectNativeStore(target: PdTarget, files?: TlsFiles): DataStore {
  const { client, close } = connectClient(target, {}, files);
  return { ...nativeStore(client), close };
}

/** Its calls fail soon, because a cluster's reconcile waits for them. */
export function connectPrefixes(target: PdTarget): PrefixStore {
  const { client, close } = connectClient(target, { timeoutMs: TIMEOUT_MS });
  return { claim: (...request) => claimPrefix(client, ...request), close };
}

function connectClient(
  { addresses, clusterId, dial, tls }: PdTarget,
  options: { timeoutMs?: number },
  files?: TlsFiles,
) {
  const credentials = tls && writeCredentials(tls);
  const net = grpcNet({ dial, tls: credentials?.files ?? files });
  const environment = { clock: nodeClock, scheduler: nodeScheduler, rng: nodeRng, net };
  const client = createClient({ pd: [...addresses], clusterId, ...options }, environment);
  return { client, close: () => client.close().finally(credentials?.remove) };
}

/** The transport takes only files, so the PEM texts go into a private temporary directory. */
function writeCredentials(tls: NonNullable<PdTarget["tls"]>): { files: TlsFiles; remove: () => void } {
  const directory = mkdtempSync(join(tmpdir(), "rhea-pd-"));
  const write = (name: string, text: string): string => {
    const path = join(directory, name);
    writeFileSync(path, text, { mode: 0o600 });
    return path;
  };
  return {
    files: {
      caFile: write("ca.crt", tls.ca),
      certFile: write("tls.crt", tls.cert),
      keyFile: write("tls.key", tls.key),
    },
    remove: () => rmSync(directory, { recursive: true, force: true }),
  };
}
