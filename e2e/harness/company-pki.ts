/** CAs as a company has them: a root with several intermediates. Needs OpenSSL 3. */
import { execFileSync } from "node:child_process";
import { mkdtempDisposableSync, readFileSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { createSigningRequest, type issue, type KeyPair } from "@rhea/operator";

/** Makes a CA that may sign further CAs. Without `parent` it is a root. */
export function companyCa(name: string, parent?: KeyPair): KeyPair {
  using folder = mkdtempDisposableSync(join(tmpdir(), "rhea-company-"));
  const cwd = folder.path;
  for (const [file, text] of Object.entries(parent ?? {})) writeFileSync(join(cwd, file), String(text));
  const request = "req -x509 -nodes -days 365 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -keyout key -out crt";
  const signer = parent === undefined ? [] : ["-CA", "certPem", "-CAkey", "keyPem"];
  execFileSync("openssl", [...request.split(" "), "-subj", `/CN=${name}`, ...signer], { cwd, stdio: "pipe" });
  return { certPem: readFileSync(join(cwd, "crt"), "utf8"), keyPem: readFileSync(join(cwd, "key"), "utf8") };
}

/** As `issue`, with a key of this type, which OpenSSL signs as an issuer would. */
export async function companyLeaf(
  request: Parameters<typeof issue>[0] & { readonly uri: string },
  key: Parameters<typeof createSigningRequest>[1],
): Promise<KeyPair> {
  const { csrPem, keyPem } = await createSigningRequest(request, key);
  using folder = mkdtempDisposableSync(join(tmpdir(), "rhea-company-"));
  const cwd = folder.path;
  for (const [file, text] of Object.entries(request.ca)) writeFileSync(join(cwd, file), String(text));
  const args = "x509 -req -copy_extensions copy -days 1 -CA certPem -CAkey keyPem".split(" ");
  return { certPem: execFileSync("openssl", args, { cwd, input: csrPem, encoding: "utf8", stdio: "pipe" }), keyPem };
}
