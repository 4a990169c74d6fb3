/**
 * `keyspace proxy`: a local TCP proxy to the stores' plaintext etcd port. It starts each connection with a line that
 * selects the keyspace. etcd/src/http2/detect-protocol.ts parses it, and it must precede all bytes of the client.
 */
import { once } from "node:events";
import { connect, createServer, type AddressInfo, type Socket } from "node:net";
import type { Admin } from "@rhea/client";
import { RheaError, splitAddress } from "@rhea/common";
import { DEFAULT_KEYSPACE } from "@rhea/proto";
import { interruptible, type CommandContext } from "../commands/context.js";
import { warn } from "../diagnostics.js";
import { renderRecord, write } from "../output.js";
import { existing } from "./manage.js";

const CONNECT_MS = 2_000;
/** How long an unreachable store is tried last, and how long PD's list of stores is cached. */
const CACHE_TTL_MS = 5_000;
const KEEP_ALIVE_MS = 30_000;
const SOCKET_OPTIONS = { noDelay: true, keepAlive: true, keepAliveInitialDelay: KEEP_ALIVE_MS } as const;

export async function proxy(context: CommandContext, name: string, options: { readonly listen: string }) {
  const { cli, output } = context;
  const listen = hostAndPort(options.listen);
  if (listen === undefined)
    throw new RheaError("INVALID_ARGUMENT", `--listen: ${JSON.stringify(options.listen)} given, expected host:port`);
  const admin = await context.admin();
  if (name !== DEFAULT_KEYSPACE) await existing(admin.keyspaces, name);
  const stores = new Stores(context, admin, await etcdAddresses(admin));
  const clients = new Set<Socket>();
  const server = createServer({ ...SOCKET_OPTIONS, pauseOnConnect: true }, (client) => {
    clients.add(client);
    client.on("error", () => client.destroy()).on("close", () => clients.delete(client));
    // The store puts this proxy's URL in the member list.
    const line = `${name} ${urlOf(client.address() as AddressInfo)}`;
    void stores.connect().then((store) => pipeSockets(client, store, line));
  });
  await once(server.listen(listen), "listening").catch((cause: unknown) => {
    throw new RheaError("INVALID_ARGUMENT", `--listen ${options.listen}: ${RheaError.from(cause).message}`, { cause });
  });
  server.on("error", (error) => warn(context, `a connection was not taken: ${error.message}`));
  try {
    await interruptible(cli, async ({ signal }) => {
      const stopped = once(signal, "abort");
      const bound = server.address() as AddressInfo;
      const [url, { address }] = [urlOf(bound), bound];
      await write(cli.stdout, `${output === "table" ? url : renderRecord(output, { name, url })}\n`);
      if (!address.startsWith("127.") && address !== "::1")
        warn(context, `whoever can connect to ${url} reaches keyspace ${name}`);
      await stopped;
    });
  } finally {
    server.close();
    for (const client of clients) client.destroy();
  }
}

function urlOf({ address, family, port }: AddressInfo): string {
  return `http://${family === "IPv6" ? `[${address}]` : address}:${port}`;
}

function pipeSockets(client: Socket, store: Socket | undefined, line: string): void {
  if (store === undefined || client.destroyed) {
    client.destroy();
    store?.destroy();
    return;
  }
  store.write(`KEYSPACE ${line}\n`);
  client.pipe(store).pipe(client);
  client.on("close", () => store.destroy());
  // Flush the store's last bytes, such as a GOAWAY, before closing.
  store.on("close", () => client.destroySoon());
}

function hostAndPort(address: string): { host: string; port: number } | undefined {
  const parts = splitAddress(address);
  return parts.port <= 65_535 && /^(\[.+\]|[^:/]+):\d+$/.test(address) ? parts : undefined;
}

async function etcdAddresses(admin: Admin): Promise<string[]> {
  const urls = (await admin.stores()).map(({ store }) => store?.etcdUrl ?? "").filter((url) => url !== "");
  const plain = urls.filter((url) => url.startsWith("http://")).map((url) => url.slice("http://".length));
  if (plain.length > 0) return plain;
  const why =
    urls.length === 0
      ? "no store serves etcd's API: start them with --etcd.address"
      : `with TLS, the client's certificate names the keyspace: connect to ${urls.join(",")}`;
  throw new RheaError("OPERATION_REFUSED", why);
}

/** Connects to the stores round-robin. */
class Stores {
  readonly #context: CommandContext;
  readonly #admin: Admin;
  readonly #failedAtMs = new Map<string, number>();
  #addresses: readonly string[];
  #refreshedAtMs: number;
  #nextIndex = 0;

  constructor(context: CommandContext, admin: Admin, addresses: readonly string[]) {
    this.#context = context;
    this.#admin = admin;
    this.#addresses = addresses;
    this.#refreshedAtMs = context.cli.now();
  }

  /** Undefined if none can be reached. Never rejects. */
  async connect(): Promise<Socket | undefined> {
    const { cli } = this.#context;
    this.#refresh();
    const first = this.#nextIndex++ % this.#addresses.length;
    const hasFailed = (address: string) => cli.now() - (this.#failedAtMs.get(address) ?? -Infinity) < CACHE_TTL_MS;
    const rotated = [...this.#addresses.slice(first), ...this.#addresses.slice(0, first)];
    for (const address of rotated.sort((a, b) => Number(hasFailed(a)) - Number(hasFailed(b)))) {
      try {
        return await open(cli.dial?.(address) ?? address);
      } catch (thrown) {
        if (!hasFailed(address)) warn(this.#context, `${address} is skipped: ${RheaError.from(thrown).message}`);
        this.#failedAtMs.set(address, cli.now());
      }
    }
    return undefined;
  }

  /** In the background: connections do not wait for PD. */
  #refresh(): void {
    const nowMs = this.#context.cli.now();
    if (nowMs - this.#refreshedAtMs < CACHE_TTL_MS) return;
    this.#refreshedAtMs = nowMs;
    etcdAddresses(this.#admin).then(
      (addresses) => (this.#addresses = addresses),
      (thrown: unknown) => warn(this.#context, `the list of stores stays as it is: ${RheaError.from(thrown).message}`),
    );
  }
}

async function open(address: string): Promise<Socket> {
  const to = address.startsWith("unix:") ? { path: address.slice("unix:".length) } : hostAndPort(address);
  if (to === undefined) throw new RheaError("INVALID_ARGUMENT", "it is no host:port");
  const socket = connect({ ...to, ...SOCKET_OPTIONS, timeout: CONNECT_MS });
  socket.on("error", () => socket.destroy());
  socket.once("timeout", () => socket.destroy(new RheaError("UNAVAILABLE", `no answer within ${CONNECT_MS} ms`)));
  await once(socket, "connect");
  return socket.setTimeout(0);
}
