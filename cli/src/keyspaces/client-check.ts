/**
 * Connects as a client of the keyspace during a cutover. `--to` proves before the fence that the client is admitted,
 * and `--via` proves after the switch that it has left etcd for this keyspace.
 */
import { Metadata, status, type Client, type ServiceError } from "@grpc/grpc-js";
import { RheaError } from "@rhea/common";
import { ADMISSION_PROBE_PATH, stopIfInterrupted, type ImageAuth } from "@rhea/etcd/files";
import type { KeyspaceInfo } from "@rhea/proto";
import { HeaderResponse } from "@rhea/proto/etcd";
import { loginProblem, whyNobodyIsAdmitted } from "./admission.js";
import {
  callUnary,
  grpcClientOf,
  parseEndpoints,
  readCredentials,
  type CredentialOptions,
  type Credentials,
  type Endpoint,
} from "./etcd-endpoint.js";
import type { Migration } from "./follower.js";
import { storesUseTls } from "./manage.js";

export interface ClientOptions extends CredentialOptions<"to"> {
  readonly to?: string;
  readonly via?: string;
}

/** A load balancer spreads connections, so a single one would miss a member that the switch has left in place. */
const CONNECTIONS_PER_URL = 8;
/** The default wait after the switch. It is short, because clients that have moved cannot renew leases meanwhile. */
export const VIA_WAIT_MS = 3_000;
const POLL_MS = 100;
/** Longer than a store caches a refusal from before the users were loaded. */
const ADMISSION_RETRY_MS = 1_500;
const CHANNEL_OPTIONS = {
  // Otherwise channels to one address share a connection.
  "grpc.use_local_subchannel_pool": 1,
  "grpc.initial_reconnect_backoff_ms": POLL_MS,
  "grpc.max_reconnect_backoff_ms": 500,
  "grpc.dns_min_time_between_resolutions_ms": 500,
} as const;
const REACHES_ETCD = "it leads to etcd";

interface Connection {
  readonly endpoint: Endpoint;
  readonly client: Client;
}

const connect = (endpoint: Endpoint): Connection => ({ endpoint, client: grpcClientOf(endpoint, CHANNEL_OPTIONS) });

function refuseIf(problem: string | undefined, what: string): void {
  if (problem !== undefined) throw new RheaError("OPERATION_REFUSED", `${what}: ${problem}`);
}

export class ClientCheck {
  readonly #migration: Migration;
  readonly #keyspace: KeyspaceInfo;
  readonly #credentials: Credentials;
  readonly #direct: readonly Connection[];
  /** Opened before the switch and kept, like a client's. One that the switch fails to close stays on etcd. */
  readonly #switched: readonly Connection[];

  /** Throws INVALID_ARGUMENT. Does not connect yet. */
  constructor(migration: Migration, keyspace: KeyspaceInfo, options: ClientOptions) {
    this.#migration = migration;
    this.#keyspace = keyspace;
    this.#credentials = readCredentials(migration.context, "to", options);
    const parse = (flag: string, urls?: string) =>
      urls === undefined ? [] : parseEndpoints(flag, urls, this.#credentials.certificates);
    const [to, via] = [parse("--to", options.to), parse("--via", options.via)];
    // Clients will ask the stores for the names in --via, which their certificates must have.
    const names = [...new Set(via.filter(({ tls }) => tls !== undefined).map(({ serverName }) => serverName))];
    this.#direct = to
      .flatMap((endpoint) => (names.length === 0 ? endpoint : names.map((serverName) => ({ ...endpoint, serverName }))))
      .map(connect);
    this.#switched = via.flatMap((endpoint) => Array.from({ length: CONNECTIONS_PER_URL }, () => connect(endpoint)));
  }

  close(): void {
    for (const { client } of [...this.#direct, ...this.#switched]) client.close();
  }

  /** Call it before the fence, once the keyspace has loaded `auth`. */
  async requireAdmitted(auth: ImageAuth | undefined): Promise<void> {
    const { context, progress } = this.#migration;
    const { name } = this.#keyspace;
    if (this.#direct.length === 0 && (await storesUseTls(context))) {
      const problem = whyNobodyIsAdmitted(this.#keyspace, auth?.isEnabled === true, Date.now());
      refuseIf(problem, `no client could connect to keyspace ${name}`);
      progress.warn("without --to, no client connects to the keyspace before etcd's writes stop");
    }
    const refused = `the client is not admitted to keyspace ${name}`;
    refuseIf(await this.#poll(this.#direct, ADMISSION_RETRY_MS), refused);
    const { user, certificates } = this.#credentials;
    if (this.#direct.length > 0 || (user ?? certificates.cert) !== undefined)
      refuseIf(await loginProblem(auth, this.#credentials), refused);
  }

  /** Call it just before the fence, so that no idle timeout closes the connections in place of the switch. */
  async connectVia(): Promise<void> {
    const problem = await this.#poll(this.#switched, ADMISSION_RETRY_MS, { tolerated: REACHES_ETCD });
    refuseIf(problem, "the clients' address does not work before the switch");
  }

  /** Waits for up to `waitMs` until every connection through `--via` reaches the keyspace. */
  async requireSwitched(waitMs: number): Promise<void> {
    const what = `the switch has not moved all old and new connections to keyspace ${this.#keyspace.name} within ${Math.max(0, Math.round(waitMs))} ms`;
    const probeMs = Math.min(this.#migration.context.timeoutMs, Math.max(waitMs, VIA_WAIT_MS));
    refuseIf(await this.#poll(this.#switched, waitMs, { probeMs }), what);
  }

  /** Resolves to undefined as soon as no connection has a problem, or to one that remains after `waitMs`. */
  async #poll(
    connections: readonly Connection[],
    waitMs: number,
    { tolerated, probeMs }: { readonly tolerated?: string; readonly probeMs?: number } = {},
  ): Promise<string | undefined> {
    const { context, signal } = this.#migration;
    for (const endMs = context.cli.now() + waitMs; ;) {
      stopIfInterrupted(signal);
      const problems = await Promise.all(
        connections.map(async ({ client, endpoint: { flag, url } }) => {
          const problem = await this.#probe(client, probeMs);
          return problem === undefined || problem === tolerated ? [] : `${flag} ${url}: ${problem}`;
        }),
      );
      const [first] = problems.flat();
      if (first === undefined || context.cli.now() >= endMs) return first;
      await context.cli.sleep(POLL_MS, signal);
    }
  }

  /** Undefined if the connection reaches this keyspace and is admitted. */
  async #probe(client: Client, timeoutMs = this.#migration.context.timeoutMs): Promise<string | undefined> {
    const deadline = Date.now() + timeoutMs;
    try {
      const response = await callUnary(client, ADMISSION_PROBE_PATH, Buffer.alloc(0), new Metadata(), deadline);
      const { header } = HeaderResponse.decode(response);
      return header?.clusterId === this.#keyspace.id ? undefined : "it leads to another keyspace";
    } catch (thrown) {
      const { code, message, details = message } = thrown as Error & Partial<ServiceError>;
      return code === status.UNIMPLEMENTED ? REACHES_ETCD : details;
    }
  }
}
