/** A real etcd, the keyspace that it moves to, and a load balancer in front of both. For tests and the benchmark. */
import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { once } from "node:events";
import { createServer } from "node:http";
import type { AddressInfo, Socket } from "node:net";
import { Connection } from "../harness/etcd-connection.js";
import type { KeyspaceCluster } from "../harness/keyspace-cluster.js";
import { PROGRAMS, launch, type Running } from "../harness/process.js";
import { dial, join, listen, serveKeyspace, type Listener } from "../harness/proxy.js";
import { etcdctl, startEtcdCluster, type EtcdCluster } from "../harness/real-etcd.js";
import { startWorkload, type Workload } from "./workload.js";

const VALUE_BYTES = 4_000;
const KEYS_PER_TXN = 125;
export const AUTH_SETUP = [
  "user add root:rootpw",
  "user grant-role root root",
  "user add app:apppw",
  "role add app",
  "role grant-permission app --prefix readwrite /app/",
  "user grant-role app app",
  "auth enable",
];
export const WAIT_MS = 300_000;

export class Move {
  readonly name: string;
  readonly etcd: EtcdCluster;
  /** The load balancer's `host:port`. It leads to etcd until {@link Move.switchClients}. */
  address = "";
  /** The keyspace's own `host:port`. */
  keyspaceAddress = "";
  readonly #cluster: KeyspaceCluster;
  readonly #closed = new AbortController();
  readonly #connections: Socket[] = [];
  #isSwitched = false;
  #hasAuth = false;

  private constructor(cluster: KeyspaceCluster, name: string, etcd: EtcdCluster) {
    this.#cluster = cluster;
    this.name = name;
    this.etcd = etcd;
  }

  static async start(cluster: KeyspaceCluster, name: string, members: number): Promise<Move> {
    const move = new Move(cluster, name, await startEtcdCluster(`${cluster.folder}/etcd-${name}`, members));
    move.keyspaceAddress = move.#own(await serveKeyspace(name, () => cluster.readyEndpoints));
    move.address = move.#own(await listen((socket) => move.#forward(socket)));
    return move;
  }

  /** Leaves etcd to `stopEtcds`, and rheactl to `killAll`. */
  close(): void {
    this.#closed.abort();
  }

  /** Runs etcdctl as root, by default on etcd. */
  etcdctl(line: string, endpoints = this.etcd.addresses.join()): Promise<string> {
    return etcdctl(endpoints, this.#hasAuth ? `${line} --user root:rootpw` : line);
  }

  /** Writes incompressible values. Call it before {@link Move.enableAuth}. */
  async fill(megabytes: number): Promise<void> {
    const connection = new Connection(this.etcd.addresses[0] ?? "");
    for (let first = 0; first * VALUE_BYTES < megabytes * 1e6; first += KEYS_PER_TXN) {
      const success = Array.from({ length: KEYS_PER_TXN }, (_, at) => ({
        requestPut: { key: `/data/${first + at}`, value: randomBytes(VALUE_BYTES).toString("latin1") },
      }));
      await connection.send("Txn", { success });
    }
    connection.close();
  }

  async enableAuth(): Promise<void> {
    for (const line of AUTH_SETUP) await this.etcdctl(line);
    this.#hasAuth = true;
  }

  startWorkload(): Promise<Workload> {
    return startWorkload([this.address, ...(this.#hasAuth ? ["app:apppw"] : [])], this.#closed.signal);
  }

  /** Starts `rheactl keyspace COMMAND` with the flags that name both sides. */
  rheactl(command: "import" | "cutover", flags: readonly string[] = [], name = this.name): Running {
    const from = ["--from", this.etcd.addresses.join(), ...(this.#hasAuth ? ["--from-user", "root:rootpw"] : [])];
    return launch(PROGRAMS.rheactl, [
      "--pd",
      this.#cluster.pdAddresses.join(),
      "keyspace",
      command,
      name,
      ...from,
      ...flags,
    ]);
  }

  /** Resolves when the first copy is complete. */
  async follow(name = this.name): Promise<Running> {
    const running = this.rheactl("import", ["--follow"], name);
    await running.says(/following at revision \d+, \d+ behind/, WAIT_MS);
    return running;
  }

  /** Cuts over and switches the load balancer. `meanwhile` runs after the switch, before the keyspace opens. */
  async cutOver(meanwhile?: () => Promise<unknown>): Promise<{ pauseMs: number; sourceRevision: number }> {
    const command = await this.asCommand(async () => {
      this.switchClients();
      await meanwhile?.();
    });
    const { code, out, err } = await this.rheactl("cutover", ["--switch", command, "--via", this.address, "-o", "json"])
      .ended;
    assert.equal(code, 0, err);
    return JSON.parse(out) as Awaited<ReturnType<Move["cutOver"]>>;
  }

  switchClients(): void {
    this.#isSwitched = true;
    for (const socket of this.#connections.splice(0)) socket.destroy();
  }

  /** A shell command that runs `action` in this process, and fails if that does. */
  async asCommand(action: () => Promise<unknown>): Promise<string> {
    const server = createServer((_, response) => {
      action().then(
        () => response.end(),
        (error: unknown) => response.writeHead(500).end(String(error)),
      );
    });
    await once(server.listen({ port: 0, host: "127.0.0.1", signal: this.#closed.signal }), "listening");
    return `curl -sS --fail-with-body --noproxy '*' http://127.0.0.1:${(server.address() as AddressInfo).port}`;
  }

  #own(listener: Listener): string {
    this.#closed.signal.addEventListener("abort", () => listener.close());
    return listener.address;
  }

  #forward(socket: Socket): void {
    const backends = this.#isSwitched ? this.#cluster.readyEndpoints : this.etcd.addresses;
    const backend = backends[this.#connections.push(socket) % backends.length] ?? "";
    join(socket, dial(backend, this.#isSwitched ? this.name : undefined));
  }
}
