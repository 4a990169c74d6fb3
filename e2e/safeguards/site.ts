/** One PD and one store under TLS, with the calls by which the table's test changes and observes them. */
import assert from "node:assert/strict";
import { cpSync, readFileSync } from "node:fs";
import { request } from "node:https";
import { join } from "node:path";
import { PassThrough, Readable } from "node:stream";
import { text } from "node:stream/consumers";
import { setTimeout } from "node:timers/promises";
import { connect as connectTls } from "node:tls";
import type { RheaClient } from "@rhea/client";
import { connect, connectAdmin } from "@rhea/client/env-node";
import type { TlsFiles } from "@rhea/common";
import { freeAddresses } from "../harness/hand-cluster.js";
import { pageOf, responseTo } from "../harness/probes.js";
import { PROGRAMS, launch, until, type Running } from "../harness/process.js";
import { tlsFlags, type TlsCluster } from "../harness/tls-cluster.js";

// The await makes mocha import the test instead of requiring it, so it shares its modules with the commands that are
// loaded on demand.
const { runCli } = await import("@rhea/cli");

export const WAIT_MS = 90_000;

/** What the tests read of the answers of etcd's JSON gateway. A refusal has `code`. */
interface EtcdAnswer {
  readonly code?: number;
  readonly token?: string;
  readonly header?: { readonly revision: string };
  readonly result?: { readonly blob?: string };
}

interface AgentStatus {
  readonly standby?: { readonly reason: string; readonly appliedTime?: string };
  readonly latestRestorableTime?: string;
}

/** Runs a command in this process, which saves the start of another. Words are parted at blanks. */
export async function rheactl(line: string): Promise<string> {
  const output = new PassThrough();
  const said = text(output);
  const code = await runCli(line.split(" "), {
    env: {},
    cwd: "/",
    projectRoot: "/",
    stdin: Readable.from([]),
    stdout: output,
    stderr: output,
    isTerminal: false,
    connect: (target) => connect({ ...target, cacheDir: "" }),
    connectAdmin: (target) => Promise.resolve(connectAdmin(target)),
    now: () => performance.now(),
    sleep: (ms, signal) => setTimeout(ms, undefined, { signal }).catch(() => undefined),
  });
  output.end();
  assert.equal(code, 0, `${line}: ${await said}`);
  return said;
}

export class Site {
  readonly id: number;
  /** An administrator's. */
  kv!: RheaClient;
  readonly #authority: TlsCluster;
  readonly #servers: Running[] = [];
  #admin!: TlsFiles;
  #addresses: readonly string[] = [];
  #agent: Running | undefined;
  #folder: string;

  /** `authority` gives certificates and folders, and is never opened. */
  constructor(authority: TlsCluster, id: number) {
    this.#authority = authority;
    this.id = id;
    this.#folder = authority.dataDir(`site-${id}`);
  }

  get #pd(): string {
    return this.#addresses[0] ?? "";
  }

  get #flags(): string[] {
    return ["--pd", this.#pd, ...tlsFlags(this.#admin, "--"), "--timeout", "60s"];
  }

  async start(...pdFlags: string[]): Promise<this> {
    const isNew = this.#addresses.length === 0;
    if (isNew) this.#addresses = await freeAddresses(4);
    const [pd = "", store = "", etcd = ""] = this.#addresses;
    const members = [
      ["pd", pd, ["--replicas", "1", ...(isNew ? ["--initial-state", "new"] : []), ...pdFlags]],
      ["store", store, ["--pd", pd, "--etcd.address", etcd, "--etcd.keyspace-domain", "etcd.test"]],
    ] as const;
    for (const [role, address, flags] of members) {
      const server = launch(PROGRAMS[role], [
        ...["--name", role, "--data-dir", join(this.#folder, role), "--cluster-id", String(this.id)],
        ...["--address", address, "--status-address", "127.0.0.1:0", ...flags],
        ...tlsFlags(await this.#authority.certificate(role, role, this.id)),
      ]);
      this.#servers.push(server);
      await server.says(/ready: /, WAIT_MS);
    }
    this.#admin = await this.#authority.certificate("admin", "root", this.id);
    this.kv = await connect({ pd: [pd], tls: this.#admin, timeoutMs: WAIT_MS });
    return this;
  }

  async stop(signal: NodeJS.Signals = "SIGKILL"): Promise<void> {
    await this.kv.close();
    await this.#agent?.stop("SIGKILL");
    for (const server of this.#servers.splice(0).reverse()) await server.stop(signal);
  }

  /** Restarts around a copy of its folders, and returns the function that starts it from that copy. */
  async copyFolders(): Promise<() => Promise<void>> {
    const copy = `${this.#folder}-copy`;
    await this.stop("SIGTERM");
    cpSync(this.#folder, copy, { recursive: true });
    await this.start();
    return async () => {
      await this.stop();
      this.#folder = copy;
      await this.start();
    };
  }

  ctl(line: string): Promise<string> {
    return rheactl(`${this.#flags.join(" ")} ${line}`);
  }

  userCertificate(name: string): Promise<TlsFiles> {
    return this.#authority.certificate("client", name, this.id);
  }

  /** Whether a call with this certificate succeeds. */
  async admits(tls: TlsFiles, call: (kv: RheaClient) => Promise<unknown>, timeoutMs = 1_500): Promise<boolean> {
    try {
      const kv = await connect({ pd: [this.#pd], tls, timeoutMs });
      await call(kv).finally(() => kv.close());
      return true;
    } catch {
      return false;
    }
  }

  /** Calls etcd's JSON gateway, and returns each answer. Without a client's certificate, it needs a token. */
  async etcd(
    keyspace: string,
    path: string,
    body: object,
    {
      token,
      ...certificate
    }: { readonly token?: string | undefined; readonly cert?: Buffer; readonly key?: Buffer } = {},
  ): Promise<[EtcdAnswer, ...EtcdAnswer[]]> {
    const port = Number(this.#addresses[2]?.replace(/.*:/, ""));
    const server = {
      host: "127.0.0.1",
      port,
      servername: `${keyspace}.etcd.test`,
      ca: readFileSync(this.#admin.caFile),
    };
    const sent = request({
      method: "POST",
      path: `/v3/${path}`,
      headers: token === undefined ? {} : { authorization: token },
      createConnection: () => connectTls({ ...server, ...certificate }),
    });
    const lines = (await text(await responseTo(sent, JSON.stringify(body)))).trim().split("\n");
    return lines.map((line) => JSON.parse(line) as EtcdAnswer) as [EtcdAnswer];
  }

  /** Starts its backup agent, or replaces that. */
  async runAgent(location: string, ...flags: string[]): Promise<void> {
    await this.#agent?.stop("SIGKILL");
    const archiving = ["--to", location, "--interval", "500ms", "--status-listen", this.#addresses[3] ?? ""];
    this.#agent = launch(PROGRAMS.rheactl, [...this.#flags, "backup", "run", ...archiving, ...flags]);
  }

  async untilAgent(holds: (status: AgentStatus) => boolean): Promise<void> {
    const ask = async () => holds(JSON.parse(await pageOf(this.#addresses[3] ?? "", "/status")) as AgentStatus);
    await until("the agent's status", () => ask().catch(() => false), WAIT_MS).catch((error: unknown) =>
      assert.fail(`${String(error)}: ${String(holds)}; it said:\n${this.#agent?.said() ?? ""}`),
    );
  }
}
