/** Connects the operator to a placement driver (PD) with credentials from a Secret. */
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import type { Admin } from "@rhea/client";
import { connectAdmin } from "@rhea/client/env-node";
import type { TlsFiles } from "@rhea/common";
import type { PdTarget } from "../platforms/kubernetes/index.js";

const TIMEOUT_MS = 3_000;

/** Creates an admin client. The transport takes only files, so the PEM texts go into a private temporary directory until `close()`. */
export function connectPd({ addresses, clusterId, dial, tls }: PdTarget): Admin {
  const directory = tls === undefined ? undefined : mkdtempSync(join(tmpdir(), "rhea-pd-"));
  const write = (name: string, text: string): string => {
    const path = join(directory ?? "", name);
    writeFileSync(path, text, { mode: 0o600 });
    return path;
  };
  const files: TlsFiles | undefined = tls && {
    caFile: write("ca.crt", tls.ca),
    certFile: write("tls.crt", tls.cert),
    keyFile: write("tls.key", tls.key),
  };
  const admin = connectAdmin({ pd: [...addresses], clusterId, timeoutMs: TIMEOUT_MS, dial, tls: files });
  return {
    ...admin,
    close() {
      admin.close();
      if (directory !== undefined) rmSync(directory, { recursive: true, force: true });
    },
  };
}
