import { execFile, spawn, type ChildProcess } from "node:child_process";
import { once } from "node:events";
import { chownSync, cpSync, existsSync, mkdtempSync, readFileSync, readdirSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { promisify } from "node:util";
import { freeAddresses } from "../harness/hand-cluster.js";
import { isAlive, until } from "../harness/process.js";

/** The distribution's, because an unprivileged user must be able to run it. */
const PYTHON = "/usr/bin/python3";
/** `.ci/env` sets the variable. */
export const PACKAGES = process.env["PATRONI_PYTHONPATH"] ?? "";

/** Debian 12 has PostgreSQL 15, and Ubuntu 24.04 has 16. */
const POSTGRES_ROOT = "/usr/lib/postgresql";
const POSTGRES_BIN =
  (existsSync(POSTGRES_ROOT) ? readdirSync(POSTGRES_ROOT) : [])
    .map((version) => join(POSTGRES_ROOT, version, "bin"))
    .find((bin) => existsSync(join(bin, "postgres"))) ?? "";
export const hasPostgres = POSTGRES_BIN !== "";
/** PostgreSQL refuses to run as root. */
const NOBODY = process.getuid?.() === 0 ? { uid: 65_534, gid: 65_534 } : undefined;

interface Member {
  readonly process: ChildProcess;
  readonly exited: Promise<unknown>;
  readonly address: string;
}

/** Unmodified Patroni processes, each with its PostgreSQL server. */
export class PatroniCluster {
  /** The output of all members. */
  log = "";
  readonly #folder = mkdtempSync(join(tmpdir(), "rhea-patroni-"));
  readonly #members = new Map<string, Member>();
  readonly #etcd3: object;

  /** `etcd3` is that section of Patroni's configuration. */
  constructor(etcd3: object) {
    this.#etcd3 = etcd3;
    // The cache may be unreadable to other users.
    cpSync(PACKAGES, join(this.#folder, "packages"), { recursive: true });
    if (NOBODY !== undefined) chownSync(this.#folder, NOBODY.uid, NOBODY.gid);
  }

  async start(name: string): Promise<void> {
    const [api = "", address = ""] = await freeAddresses(2);
    const cwd = this.#folder;
    const config = {
      scope: "pg",
      name,
      etcd3: this.#etcd3,
      restapi: { listen: api, connect_address: api },
      watchdog: { mode: "off" },
      // 20 s is Patroni's shortest TTL.
      bootstrap: { dcs: { ttl: 20, loop_wait: 1, retry_timeout: 9 }, initdb: ["no-sync", { auth: "trust" }] },
      postgresql: {
        listen: address,
        connect_address: address,
        bin_dir: POSTGRES_BIN,
        data_dir: join(cwd, name),
        authentication: { superuser: { username: "postgres" }, replication: { username: "replicator" } },
        parameters: { unix_socket_directories: cwd, fsync: "off", shared_buffers: "16MB" },
        basebackup: ["no-sync", { checkpoint: "fast" }],
      },
    };
    writeFileSync(join(cwd, `${name}.yaml`), JSON.stringify(config));
    const env = { HOME: cwd, PATH: "/usr/bin:/bin", PYTHONPATH: join(cwd, "packages") };
    const child = spawn(PYTHON, ["-m", "patroni", `${name}.yaml`], { cwd, env, ...NOBODY });
    for (const output of [child.stdout, child.stderr])
      output.on("data", (text) => (this.log += `${name}: ${String(text)}`));
    this.#members.set(name, { process: child, exited: once(child, "exit"), address });
  }

  /** The statement's output, or undefined if it fails. */
  sql(name: string, statement: string): Promise<string | undefined> {
    const url = `postgresql://postgres@${this.#member(name).address}/postgres`;
    return promisify(execFile)(join(POSTGRES_BIN, "psql"), ["-XAtc", statement, url]).then(
      ({ stdout }) => stdout.trim(),
      () => undefined,
    );
  }

  /** Ends Patroni and its server without releasing the leader key. */
  async crash(name: string): Promise<void> {
    const member = this.#member(name);
    this.#members.delete(name);
    member.process.kill("SIGKILL");
    await member.exited;
    const pidFile = join(this.#folder, name, "postmaster.pid");
    const pid = existsSync(pidFile) ? parseInt(readFileSync(pidFile, "utf8"), 10) : 0;
    if (!(pid > 0 && isAlive(pid))) return;
    process.kill(pid, "SIGQUIT");
    await until(`PostgreSQL of ${name} has ended`, async () => !isAlive(pid));
  }

  async close(): Promise<void> {
    for (const name of this.#members.keys()) await this.crash(name);
    rmSync(this.#folder, { recursive: true, force: true });
  }

  #member(name: string): Member {
    const member = this.#members.get(name);
    if (member === undefined) throw new Error(`Patroni ${name} is not running`);
    return member;
  }
}
