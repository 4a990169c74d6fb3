/** CAs as a company has them: a root with several intermediates. Needs OpenSSL 3. */
import { execFileSync } from "node:child_process";
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import type { KeyPair } from "@rhea/operator";

/** Makes a CA that may sign further CAs. Without `parent` it is a root. */
export function companyCa(name: string, parent?: KeyPair): KeyPair {
  const cwd = mkdtempSync(join(tmpdir(), "rhea-company-"));
  try {
    for (const [file, text] of Object.entries(parent ?? {})) writeFileSync(join(cwd, file), String(text));
    const request = "req -x509 -nodes -days 365 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -keyout key -out crt";
    const signer = parent === undefined ? [] : ["-CA", "certPem", "-CAkey", "keyPem"];
    execFileSync("openssl", [...request.split(" "), "-subj", `/CN=${name}`, ...signer], { cwd, stdio: "pipe" });
    return { certPem: readFileSync(join(cwd, "crt"), "utf8"), keyPem: readFileSync(join(cwd, "key"), "utf8") };
  } finally {
    rmSync(cwd, { recursive: true });
  }
}
