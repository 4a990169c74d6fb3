/** The handshake that opens every raft stream between two stores, and its validation. */
import { RheaError, callerUri, lostStore, type Caller } from "@rhea/common";
import type { Handshake, HandshakeInit } from "@rhea/proto";
import { MIN_LEVEL, tooOldError } from "@rhea/proto";
import { MAX_NONCE_BYTES } from "../identity/boots.js";
import { IncarnationRegistry, MAX_INCARNATION } from "../identity/incarnation-registry.js";

/** Version of the messages between hosts. */
const PROTOCOL_VERSION = 1;

/** No real log has this many frames, so a higher position is invalid. */
const MAX_FRAME = 2 ** 48;

/** What this process sends in its handshakes. */
export interface LocalIdentity {
  readonly clusterId: number;
  readonly storeId: number;
  readonly incarnation: number;
  readonly bootNonce: Uint8Array;
  readonly featureLevel: number;
  readonly firstLevel?: { readonly level: number; meet(storeId: number, level: number): void } | undefined;
  /** `host:port` at which this process is reached; empty: it does not say. */
  readonly address: string;
  /**
   * The log position that other stores record for this one; undefined: unspecified. It is usually the newest durable
   * frame. A store freezes it until this boot takes part in raft (`open-engine.ts`), because the frames written before
   * that would make a stale disk look current.
   */
  readonly durableFrame: () => number | undefined;
  readonly directory?:
    | { readonly id: Uint8Array; hasJoined(): boolean; readonly known: IncarnationRegistry }
    | undefined;
}

/**
 * Builds and checks handshakes. Rejects the wrong cluster, store or protocol, and a store whose disk was rolled back to
 * an older incarnation.
 */
export class Handshaker {
  readonly local: LocalIdentity;
  readonly #incarnations: IncarnationRegistry;
  readonly #nameOf: ((storeId: number) => string | undefined) | undefined;
  readonly #addresses = new Map<number, string>();
  /**
   * Number of the first frame that this process writes; 0: unspecified. It is fixed at construction: other stores
   * compare it with what the previous boot reported, and a later position could hide a rolled-back log.
   */
  readonly #logEnd: number;

  /**
   * `incarnations` is the registry of other stores' boots. `nameOf` returns the name that a store's certificate must
   * have.
   */
  constructor(
    local: LocalIdentity,
    incarnations: IncarnationRegistry = IncarnationRegistry.inMemory(),
    nameOf?: (storeId: number) => string | undefined,
  ) {
    this.#nameOf = nameOf;
    this.local = local;
    this.#incarnations = incarnations;
    const found = local.durableFrame();
    this.#logEnd = found === undefined ? 0 : found + 1;
  }

  /** The address that a store advertised, if any. */
  addressOf(storeId: number): string | undefined {
    return this.#addresses.get(storeId);
  }

  /** Forgets a store that has no replicas left, so that it may rejoin with an empty disk. */
  forget(storeId: number): void {
    this.#incarnations.forget(storeId);
    this.local.directory?.known.forget(storeId);
  }

  /**
   * Resolves when the boot in a checked handshake is durably recorded; undefined if it already is. Its messages must
   * wait for that, or a rollback of the sender's disk could go undetected after both stores restart.
   */
  whenRecorded(storeId: number): Promise<void> | undefined {
    return (this.local.directory?.known ?? this.#incarnations).whenDurable(storeId);
  }

  /** Whether a checked handshake is still from its store's newest known boot. */
  isNewest(from: Handshake): boolean {
    return this.#incarnations.isNewest(from.storeId, from);
  }

  /** Records the newest durable log frame that a store reported. */
  recordLogPosition(from: Handshake, logFrame: number): void {
    // Recording an impossible value would make every later start of that store look stale.
    if (logFrame <= MAX_FRAME) this.#incarnations.hearOfLog(from.storeId, from, logFrame);
  }

  /** The first message to `toStoreId`. */
  handshake(toStoreId: number): HandshakeInit {
    const { clusterId, storeId, incarnation, bootNonce, featureLevel, address, directory } = this.local;
    return {
      protocolVersion: PROTOCOL_VERSION,
      clusterId,
      storeId,
      incarnation,
      bootNonce,
      featureLevel,
      firstLevel: this.local.firstLevel?.level,
      toStoreId,
      address,
      logEnd: this.#logEnd,
      ...(directory && { directoryId: directory.id, hasJoined: directory.hasJoined() }),
    };
  }

  /**
   * Returns the reason to reject a handshake, or records it and returns undefined. `caller` is the sender's
   * authenticated identity.
   */
  check(handshake: Handshake, caller?: Caller): RheaError | undefined {
    const { clusterId, storeId } = this.local;
    const from = `store ${handshake.storeId}`;
    if (handshake.protocolVersion !== PROTOCOL_VERSION) {
      const versions = `${handshake.protocolVersion}, this store speaks ${PROTOCOL_VERSION}`;
      return new RheaError("VERSION_UNSUPPORTED", `${from} speaks raft protocol ${versions}: upgrade the older one`);
    }
    if (handshake.clusterId !== clusterId) {
      const clusters = `${handshake.clusterId}, this store to ${clusterId}`;
      return new RheaError("CLUSTER_MISMATCH", `${from} belongs to cluster ${clusters}: check the addresses`);
    }
    if (handshake.toStoreId !== storeId) {
      const stores = `store ${handshake.toStoreId}, but this is store ${storeId}`;
      return new RheaError("NOT_FOUND", `${from} looks for ${stores}: refresh the address`);
    }
    const name = this.#nameOf?.(handshake.storeId);
    if (caller !== undefined && name !== undefined && caller.name !== name)
      return new RheaError("PERMISSION_DENIED", `${callerUri(caller)} may not speak for ${from}, which is ${name}`);
    if (handshake.featureLevel < MIN_LEVEL) return tooOldError(from);
    const { incarnation, bootNonce, directoryId } = handshake;
    if (
      handshake.storeId === 0 ||
      incarnation > MAX_INCARNATION ||
      bootNonce.length + directoryId.length > MAX_NONCE_BYTES
    ) {
      const boot = `incarnation ${incarnation} with a boot nonce of ${bootNonce.length} bytes`;
      return new RheaError(
        "INVALID_ARGUMENT",
        `${from} says that it is in ${boot}: that is impossible, check the caller`,
      );
    }
    const refusal = this.#checkDirectory(handshake) ?? this.#incarnations.meet(handshake.storeId, handshake);
    if (refusal !== undefined) return refusal;
    if (handshake.address !== "") this.#addresses.set(handshake.storeId, handshake.address);
    this.local.firstLevel?.meet(handshake.storeId, handshake.firstLevel);
    return undefined;
  }

  #checkDirectory({ storeId, address, directoryId, hasJoined }: Handshake): RheaError | undefined {
    const known = this.local.directory?.known;
    if (known === undefined || directoryId.length === 0) return undefined;
    // The registry holds a directory as a boot that never changes.
    const directory = { incarnation: 1, bootNonce: directoryId };
    if (hasJoined && !known.isNewest(storeId, directory)) known.forget(storeId);
    if (known.meet(storeId, directory) === undefined) return undefined;
    const why = "has run with another directory, and so has forgotten its votes and entries";
    return lostStore("STALE_IDENTITY", `the member at ${address} ${why}`, { advice: "replace it" });
  }

  /** Like `check`, and also verifies that the responder is the store that was dialled. */
  checkReply(handshake: Handshake, calledStoreId: number): RheaError | undefined {
    if (handshake.storeId === calledStoreId) return this.check(handshake);
    const stores = `store ${calledStoreId} answered as store ${handshake.storeId}`;
    return new RheaError("NOT_FOUND", `the address of ${stores}: refresh the address`);
  }
}
