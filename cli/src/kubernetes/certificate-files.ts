/** Keeps a certificate in files that only this user reads, for as long as a command runs. */
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import type { TlsFiles } from "@rhea/common";
import type { Secret } from "@rhea/operator/kube";
import { createPrivateTempDir } from "./temp-dir.js";

/** In PEM. */
export type Certificate = Readonly<Record<"ca" | "cert" | "key", string>>;

export interface CertificateFiles {
  readonly paths: TlsFiles;
  readonly write: (certificate: Certificate) => void;
  readonly remove: () => void;
}

export function certificateIn(secret: Secret | undefined): Certificate | undefined {
  const [ca, cert, key] = ["ca.crt", "tls.crt", "tls.key"].map((name) => secret?.data?.[name]);
  return ca === undefined || cert === undefined || key === undefined
    ? undefined
    : { ca: atob(ca), cert: atob(cert), key: atob(key) };
}

export function createCertificateFiles(first: Certificate): CertificateFiles {
  const { directory, remove } = createPrivateTempDir("rhea-tls-");
  const pathOf = (part: string): string => join(directory, `${part}.pem`);
  const write = (certificate: Certificate): void => {
    for (const [part, text] of Object.entries(certificate)) writeFileSync(pathOf(part), text, { mode: 0o600 });
  };
  write(first);
  return { paths: { caFile: pathOf("ca"), certFile: pathOf("cert"), keyFile: pathOf("key") }, write, remove };
}
