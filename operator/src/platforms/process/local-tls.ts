/** The certificates of an ephemeral cluster with users. They outlast it, so none is renewed or revoked. */
import { mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { GATEWAY_URI, callerUri, type TlsFiles } from "@rhea/common";
import { nodeClock, nodeRng } from "@rhea/common/env-node";
import type { DeclaredUser, ProcessSettings } from "../../api/index.js";
import { createCa, issue } from "../../certificates/index.js";

const VALID_MS = 365 * 86_400_000;
const USAGES = { pd: "both", store: "both", gateway: "server", admin: "client", client: "client" } as const;

/** The text of each file, by its name. */
type Files = Readonly<Record<string, string>>;
type CertificateFiles = Readonly<Record<"ca.crt" | "tls.crt" | "tls.key", string>>;
export type ServerRole = "pd" | "store" | "gateway";

export interface LocalTls {
  readonly users: readonly DeclaredUser[];
  /** The operator's own certificate. */
  readonly adminFiles: TlsFiles;
  /** By the user's name. */
  readonly userCertificates: ReadonlyMap<string, CertificateFiles>;
  /** Issues a server's certificate, and returns the settings that name it. */
  settingsOf(role: ServerRole, name: string): Promise<ProcessSettings>;
}

export function writeFolder(folder: string, files: Files): void {
  mkdirSync(folder, { recursive: true });
  for (const [name, text] of Object.entries(files)) writeFileSync(join(folder, name), text, { mode: 0o600 });
}

/** Creates a CA, whose key stays in memory, and keeps the certificates in `root`. */
export async function createLocalTls(
  root: string,
  clusterId: number,
  users: readonly DeclaredUser[],
  issuers: readonly object[] = [],
): Promise<LocalTls> {
  const terms = { nowMs: nodeClock.wallMs(), validMs: VALID_MS, rng: nodeRng };
  const ca = await createCa({ name: "rhea --ephemeral", ...terms });
  const certify = async (role: keyof typeof USAGES, name: string, secondUri?: string): Promise<CertificateFiles> => {
    const usages = USAGES[role];
    const hosts =
      usages === "client" ? { dnsNames: [] } : { dnsNames: ["localhost"], ipAddresses: ["127.0.0.1", "::1"] };
    const subject = { commonName: name.slice(0, 64), uri: callerUri({ clusterId, role, name }), usages, ...hosts };
    const { certPem, keyPem } = await issue({ ca, secondUri, ...subject, ...terms });
    return { "ca.crt": ca.certPem, "tls.crt": certPem, "tls.key": keyPem };
  };
  const save = (name: string, files: CertificateFiles): TlsFiles => {
    const folder = join(root, name);
    writeFolder(folder, files);
    return { caFile: join(folder, "ca.crt"), certFile: join(folder, "tls.crt"), keyFile: join(folder, "tls.key") };
  };
  const userCertificates = new Map<string, CertificateFiles>();
  // The gateway calls the stores with its users' certificates. gateway/src/auth/users.ts reads these files.
  const usersDir = join(root, "users");
  writeFolder(usersDir, { "ca.crt": ca.certPem, "users.json": JSON.stringify(users.map(({ name }) => ({ name }))) });
  const subjects = Object.fromEntries(users.map(({ name, subjects = [] }) => [name, subjects]));
  writeFolder(usersDir, { "issuers.json": JSON.stringify(issuers), "subjects.json": JSON.stringify(subjects) });
  for (const { name } of users) {
    userCertificates.set(name, await certify("client", name));
    const files = await certify("client", name, GATEWAY_URI);
    writeFolder(usersDir, { [`user-${name}.crt`]: files["tls.crt"], [`user-${name}.key`]: files["tls.key"] });
  }
  return {
    users,
    adminFiles: save("admin", await certify("admin", "operator")),
    userCertificates,
    async settingsOf(role, name) {
      const { caFile, certFile, keyFile } = save(name, await certify(role, name));
      const tls = { "tls.caFile": caFile, "tls.certFile": certFile, "tls.keyFile": keyFile };
      return role === "gateway" ? { ...tls, usersDir } : tls;
    },
  };
}
