/** Clients' streams: requests to regions, answers once per stream and turn. Plus routes for clients that reach no PD. */
import { RheaError, asBuffer, type RpcServer, type RpcStream, errorToWire } from "@rhea/common";
import {
  Command,
  CommandKind,
  KvMethods,
  type KvRequests,
  type KvResponsesInit,
  type KvResultInit,
  type ReadResultInit,
  type RegionOperations,
} from "@rhea/proto";
import type { StoreEngineOptions } from "../engine/api.js";
import { countError } from "../engine/counters.js";
import type { StoreEngineCore } from "../engine/store-engine.js";
import type { TurnQueue, TurnTask } from "../engine/turn-queue.js";
import type { ReplySink } from "../region/reply-sink.js";
import { mayRead, mayWrite, type Reach } from "./grants.js";
import { clusterMismatch, listRoutes } from "./routes.js";

/** What this build speaks on a client's stream. */
export const PROTOCOL_VERSION = 1;
/** Bytes of results in one message, roughly; one result may be larger. */
const MESSAGE_BYTES = 4 << 20;
/** A client that does not take its answers is refused further work over this. */
const MAX_QUEUED_BYTES = 64 << 20;
/** Every user may send this to any region, to find its leader: it must carry nothing into that region's log or sessions. */
const BARE_NOOP_BYTES = Command.encode({ kind: CommandKind.CMD_NOOP }).finish().length;

/** What only the region's leader itself proposes, on the word of PD or of an administrator. */
const ADMINISTRATIVE: ReadonlySet<CommandKind> = new Set([
  CommandKind.CMD_SPLIT,
  CommandKind.CMD_VERIFY,
  CommandKind.CMD_QUARANTINE,
  CommandKind.CMD_EXPIRE_SESSIONS,
]);

/** Registers the Kv service. */
export function addKvService(
  server: RpcServer,
  engine: StoreEngineCore,
  options: StoreEngineOptions,
  replies: TurnQueue,
): void {
  server.stream(KvMethods.Operations, (stream) => {
    stream.listen(new ClientStream(stream, engine, options, replies));
  });
  server.unary(KvMethods.Routes, async (request) => listRoutes(engine, options, request));
}

/** One client's stream: the sink of all its operations. */
class ClientStream implements ReplySink, TurnTask {
  readonly #stream: RpcStream<KvRequests, KvResponsesInit>;
  readonly #engine: StoreEngineCore;
  readonly #options: StoreEngineOptions;
  readonly #replies: TurnQueue;
  #results: KvResultInit[] = [];
  #resultBytes = 0;
  #state: "new" | "open" | "closed" = "new";

  constructor(
    stream: RpcStream<KvRequests, KvResponsesInit>,
    engine: StoreEngineCore,
    options: StoreEngineOptions,
    replies: TurnQueue,
  ) {
    this.#stream = stream;
    this.#engine = engine;
    this.#options = options;
    this.#replies = replies;
    engine.counters.clientStreams++;
  }

  onMessage(message: KvRequests): void {
    if (message.hello !== null) this.#greet(message.hello.protocolVersion, message.hello.clusterId);
    if (this.#state === "new") {
      this.#state = "closed";
      this.#stream.close(new RheaError("INVALID_ARGUMENT", "a client's stream begins with its hello"));
    }
    if (this.#state !== "open") return;
    const reach = this.#reach();
    for (const region of message.regions) {
      if (reach instanceof RheaError) for (const { id } of region.operations) this.error(id, reach);
      else this.#take(region, reach);
    }
  }

  onClose(): void {
    this.#state = "closed";
    this.#engine.counters.clientStreams--;
  }

  command(id: number, result: Uint8Array): void {
    this.#push({ id, commandResult: result }, result.length);
  }

  read(id: number, result: ReadResultInit): void {
    this.#engine.counters.readsServed++;
    let bytes = result.value?.length ?? 0;
    for (const row of result.entries ?? []) bytes += (row.key?.length ?? 0) + (row.value?.length ?? 0);
    this.#push({ id, read: result }, bytes);
  }

  error(id: number, error: RheaError): void {
    countError(this.#engine.counters, error.code);
    this.#push({ id, error: errorToWire(error) }, 64);
  }

  /** Sends what the turn brought. */
  runTurn(): void {
    const results = this.#results;
    if (results.length === 0 || this.#state !== "open") return;
    this.#results = [];
    this.#resultBytes = 0;
    this.#stream.send({ results });
  }

  #greet(protocolVersion: number, clusterId: number): void {
    const options = this.#options;
    let error: RheaError | undefined;
    if (protocolVersion !== PROTOCOL_VERSION) {
      error = new RheaError(
        "VERSION_UNSUPPORTED",
        `store ${options.storeId} speaks version ${PROTOCOL_VERSION}, the client ${protocolVersion}`,
      );
    } else {
      error = clusterMismatch(clusterId, options);
    }
    this.#stream.send({
      hello: {
        protocolVersion: PROTOCOL_VERSION,
        clusterId: options.clusterId,
        storeId: options.storeId,
        incarnation: options.incarnation,
        error: error === undefined ? null : errorToWire(error),
      },
    });
    this.#state = error === undefined ? "open" : "closed";
    if (error !== undefined) this.#stream.close();
  }

  /** The keys that the caller is held to, or why it may have none; undefined: it may have all. Stores come for the hello alone. */
  #reach(): Reach | RheaError | undefined {
    const { caller } = this.#stream;
    if (caller === undefined || caller.role === "admin" || caller.role === "operator") return undefined;
    const reach = caller.role === "client" ? this.#options.reachOf?.(caller.name) : undefined;
    return reach ?? this.#denied("is no user of this cluster");
  }

  #denied(why: string): RheaError {
    return new RheaError(
      "PERMISSION_DENIED",
      `${this.#stream.caller?.name ?? ""} ${why}: see spec.users of the cluster`,
    );
  }

  #take(request: RegionOperations, reach: Reach | undefined): void {
    const region = this.#engine.internal(request.regionId);
    const refusal = this.#refusal(request.regionId, region === undefined || region.hasLeft);
    if (region === undefined || refusal !== undefined) {
      if (refusal !== undefined) for (const { id } of request.operations) this.error(id, refusal);
      return;
    }
    const epoch = { confVer: request.confVer, version: request.version };
    for (const { id, read, command: bytes } of request.operations) {
      if (read === null) {
        const command = this.#admit(bytes, reach);
        if (command instanceof RheaError) this.error(id, command);
        else region.proposals.submit({ id, sink: this, command, bytes: asBuffer(bytes) }, epoch);
      } else if (reach === undefined || mayRead(reach, read)) region.reads.submit({ id, sink: this, read, epoch });
      else this.error(id, this.#denied("has no grant to read all of these keys"));
    }
  }

  /** Reads a command, or says why this caller cannot have it proposed. */
  #admit(bytes: Uint8Array, reach: Reach | undefined): Command | RheaError {
    let command: Command;
    try {
      command = Command.decode(bytes);
    } catch (cause) {
      return new RheaError("INVALID_ARGUMENT", "a command's bytes are malformed", { cause });
    }
    if (ADMINISTRATIVE.has(command.kind))
      return new RheaError("PERMISSION_DENIED", `a command of kind ${command.kind} comes from the store itself alone`);
    if (reach === undefined) return command;
    if (command.kind === CommandKind.CMD_NOOP && bytes.length > BARE_NOOP_BYTES)
      return new RheaError(
        "INVALID_ARGUMENT",
        `a command that does nothing has ${bytes.length} bytes: send its kind alone`,
      );
    return mayWrite(reach, command) ? command : this.#denied("has no grant to write all of these keys");
  }

  #refusal(regionId: number, isUnknown: boolean): RheaError | undefined {
    const { storeId } = this.#options;
    if (this.#engine.isClosing) return new RheaError("SHUTTING_DOWN", `store ${storeId} stops`);
    if (isUnknown) {
      return new RheaError(
        "REGION_NOT_FOUND",
        `region ${regionId} is not on store ${storeId}: refresh the route and retry`,
        {
          details: { regionId },
        },
      );
    }
    if (this.#stream.queuedBytes > MAX_QUEUED_BYTES) {
      return new RheaError("SERVER_BUSY", `store ${storeId}: the client does not take its answers`, {
        details: { retryAfterMs: 100 },
      });
    }
    return undefined;
  }

  #push(result: KvResultInit, bytes: number): void {
    if (this.#state !== "open") return;
    if (this.#resultBytes > 0 && this.#resultBytes + bytes > MESSAGE_BYTES) this.runTurn();
    this.#results.push(result);
    this.#resultBytes += bytes;
    if (this.#results.length === 1) this.#replies.schedule(this);
  }
}
