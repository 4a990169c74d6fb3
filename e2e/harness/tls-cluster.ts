/** PD and three stores under mutual TLS, with an authority that issues whatever a test asks for. Tests only. */
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { readFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import type { RheaClient } from "@rhea/client";
import { connect } from "@rhea/client/env-node";
import { RAFT_PORT_OFFSET, callerUri, type TlsFiles } from "@rhea/common";
import { nodeRng } from "@rhea/common/env-node";
import { createCa, describeCertificate, issue, type KeyPair } from "@rhea/operator";
import { freeAddresses } from "./hand-cluster.js";
import { killAll, launch, PROGRAMS, until, type Running } from "./process.js";

export const CLUSTER_ID = 7;
export const PD = "pd-0";
export const STORES = ["store-0", "store-1", "store-2"];

const validity = () => ({ nowMs: Date.now(), validMs: 86_400_000, rng: nodeRng });

/** With the prefix `--`, they are rheactl's. */
export function tlsFlags({ caFile, certFile, keyFile }: TlsFiles, prefix = "--tls."): string[] {
  return [`${prefix}ca-file`, caFile, `${prefix}cert-file`, certFile, `${prefix}key-file`, keyFile];
}

export class TlsCluster {
  readonly processes = new Map<string, Running>();
  /** Extra flags by member, and extra names for all certificates. Set them before `open`. */
  readonly flags: Record<string, readonly string[]> = {};
  readonly dnsNames: string[] = [];
  /** Makes each certificate. Replace it before `open`. */
  issue: (request: Parameters<typeof issue>[0] & { readonly uri: string }) => Promise<KeyPair> = issue;
  readonly #folder = mkdtempSync(join(tmpdir(), "rhea-e2e-roles-"));
  #ca = createCa({ name: "test", ...validity() });
  #caFile: string | undefined;
  readonly #clients: RheaClient[] = [];
  readonly #storeNodeFlags: readonly string[];
  readonly #storeFlags: readonly string[];
  readonly #host: string;
  #addresses: readonly string[] = [];

  constructor(storeNodeFlags: readonly string[] = [], storeFlags: readonly string[] = [], host = "127.0.0.1") {
    this.#host = host;
    this.#storeFlags = storeFlags;
    this.#storeNodeFlags = storeNodeFlags;
  }

  /** Replaces the generated CA, and sets the text of all CA files. Call it before `open`. */
  useCa(ca: KeyPair, caFile: string): void {
    this.#ca = Promise.resolve(ca);
    this.#caFile = caFile;
  }

  /** Writes the CA's private key, and returns its path. */
  async caKeyFile(): Promise<string> {
    writeFileSync(join(this.#folder, "ca.key"), (await this.#ca).keyPem);
    return join(this.#folder, "ca.key");
  }

  /** Picks the members' addresses, and returns `extra` more that differ from them. */
  async pickAddresses(extra: number): Promise<string[]> {
    const free = await freeAddresses(extra + 2 * (1 + STORES.length));
    this.#addresses = free.slice(extra).map((address) => address.replace("127.0.0.1", this.#host));
    return free.slice(0, extra);
  }

  /** Starts all of it, and resolves with an administrator's client when the first region has three replicas. */
  async open(): Promise<RheaClient> {
    if (this.#addresses.length === 0) await this.pickAddresses(0);
    await this.start([PD]);
    await this.start(STORES);
    const kv = await this.connect("admin", "root");
    await untilReplicated(kv);
    return kv;
  }

  address(member: string, port: "calls" | "status" | "raft" = "calls"): string {
    if (port === "raft")
      return this.address(member).replace(/\d+$/, (calls) => String(Number(calls) + RAFT_PORT_OFFSET));
    return this.#addresses[2 * [PD, ...STORES].indexOf(member) + (port === "status" ? 1 : 0)] ?? "";
  }

  residentMib(member: string): number {
    const status = readFileSync(`/proc/${this.processes.get(member)?.pid}/status`, "utf8");
    return Math.round(Number(/^VmRSS:\s*(\d+)/m.exec(status)?.[1]) / 1_024);
  }

  dataDir(member: string): string {
    return join(this.#folder, member);
  }

  /** An empty role: a certificate from before roles. A revocation up to `revokedBeforeMs` does not cover it. */
  async certificate(
    role: string,
    name: string,
    clusterId = CLUSTER_ID,
    revokedBeforeMs = 0,
    signer?: KeyPair,
  ): Promise<TlsFiles> {
    const own = await this.#ca;
    const ca = signer ?? own;
    const names = {
      commonName: name,
      dnsNames: this.dnsNames,
      ipAddresses: [this.#host.replace(/^\[|\]$/g, "")],
      uri: role === "" ? "https://example.com/" : callerUri({ clusterId, role, name }),
    };
    const { certPem, keyPem } = await this.issue({ ca, usages: "both", revokedBeforeMs, ...names, ...validity() });
    const directory = mkdtempSync(join(this.#folder, "tls-"));
    const write = (file: string, text: string) => {
      writeFileSync(join(directory, file), text);
      return join(directory, file);
    };
    return {
      caFile: write("ca.crt", this.#caFile ?? own.certPem),
      certFile: write("tls.crt", certPem + (describeCertificate(ca.certPem).isSelfSigned ? "" : ca.certPem)),
      keyFile: write("tls.key", keyPem),
    };
  }

  async connect(role: string, name: string, options: { attemptTimeoutMs?: number } = {}): Promise<RheaClient> {
    const client = await connect({
      pd: [this.address(PD)],
      tls: await this.certificate(role, name),
      timeoutMs: 30_000,
      ...options,
    });
    this.#clients.push(client);
    return client;
  }

  /** The arguments for a command of rheactl on this cluster. Words are parted at blanks. */
  rheactlArgs(tls: TlsFiles, line: string): string[] {
    return ["--pd", this.address(PD), ...tlsFlags(tls, "--"), "--timeout", "60s", ...line.trim().split(" ")];
  }

  /** Resolves when all stores have a user on disk. */
  async untilKnown(user: string): Promise<void> {
    for (const store of STORES) {
      const saved = () => readFile(join(this.dataDir(store), "data", "users.json"), "utf8").catch(() => "");
      await until(`${store} knows ${user}`, async () => (await saved()).includes(`"${user}"`));
    }
  }

  async start(members: readonly string[]): Promise<void> {
    const starting = members.map(async (name) => {
      const role = name === PD ? "pd" : "store";
      const [first, ...others] = [...(role === "store" ? this.#storeNodeFlags : []), PROGRAMS[role]];
      const running = launch(first, [
        ...others,
        ...["--name", name, "--data-dir", this.dataDir(name), "--cluster-id", String(CLUSTER_ID)],
        ...["--address", this.address(name), "--status-address", this.address(name, "status")],
        ...tlsFlags(await this.certificate(role, name)),
        ...(name === "store-2" ? [] : ["--debug-pages"]),
        ...(role === "store" ? ["--pd", this.address(PD), ...this.#storeFlags] : []),
        ...(this.flags[name] ?? []),
        ...(name === PD && this.flags[name]?.includes("--initial-state") !== true ? ["--initial-state", "new"] : []),
      ]);
      this.processes.set(name, running);
      await running.says(/ready: /, 60_000);
    });
    await Promise.all(starting);
  }

  async close(): Promise<void> {
    for (const client of this.#clients) await client.close();
    await killAll();
    rmSync(this.#folder, { recursive: true });
  }
}

/** Resolves when every region has all its replicas, and they are well. */
export async function untilReplicated({ admin }: RheaClient, timeoutMs = 60_000): Promise<void> {
  const isReplicated = async () => {
    const { health } = await admin.regions({ withHealth: true });
    return health.length > 0 && health.every((one) => one.fullyReplicated);
  };
  await until("all regions have three healthy peers", isReplicated, timeoutMs);
}
