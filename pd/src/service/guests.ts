/**
 * Admits, lists and removes guests: the other clusters that share this PD with its own (host) cluster. Lives for one
 * term of leadership (docs/internals/pd.md).
 *
 * Changes run one at a time, and are durable before they take effect. A removal first marks the guest as removed, then
 * stops its coordinator, and only then deletes its records, so that none is written afterwards. The next leader
 * finishes an interrupted deletion. A removed cluster id is never admitted again.
 */
import { RheaError, TaskQueue, type Caller } from "@rhea/common";
import type { AddGuestRequest, GuestInfoInit, PdGuestRecord, PdLoss, RemoveGuestRequest } from "@rhea/proto";
import type { Coordinator } from "./coordinator.js";
import { Guest, type GuestOptions } from "./guest.js";

/** Each guest costs a timer, a set of metrics, and its CAs in every handshake. */
const MAX_GUESTS = 100;
const MAX_AUTHORITIES_BYTES = 32 << 10;
const NAME = /^[a-z0-9.-]{0,63}$/;

export interface GuestsOptions extends GuestOptions {
  /**
   * Throws INVALID_ARGUMENT unless the text is CAs in PEM that do not conflict with those of the host and the other
   * guests.
   */
  readonly checkAuthorities?: ((pem: string, ofGuests: readonly string[]) => void) | undefined;
}

export class Guests {
  readonly #options: GuestsOptions;
  readonly #admitted = new Map<number, { readonly record: PdGuestRecord; readonly guest: Guest }>();
  readonly #changes = new TaskQueue();
  #isClosed = false;

  /** Begins to load each guest; none waits for another. */
  constructor(options: GuestsOptions, records: readonly PdGuestRecord[]) {
    this.#options = options;
    for (const record of records) {
      const { clusterId } = record;
      if (!record.removed) void this.#admit(record);
      else
        this.#changes
          .run(() => options.host.records.purgeGuest(clusterId))
          .catch((thrown: unknown) => {
            const { message: error } = RheaError.from(thrown);
            options.logger.log("warn", "a removed guest's records are left to the next leader", { clusterId, error });
          });
    }
  }

  /** Undefined if the cluster is not an admitted guest. */
  recordOf(clusterId: number): PdGuestRecord | undefined {
    return this.#admitted.get(clusterId)?.record;
  }

  get(clusterId: number): Guest | undefined {
    return this.#admitted.get(clusterId)?.guest;
  }

  all(): readonly Guest[] {
    return [...this.#admitted.values()].map(({ guest }) => guest);
  }

  /** The coordinators of those that are served now. */
  coordinators(): readonly Coordinator[] {
    return this.all().flatMap(({ coordinator }) => coordinator ?? []);
  }

  /** The feature level that a member of PD must support for the guests' sake. */
  requiredLevel(): number {
    return Math.max(0, ...this.all().map(({ requiredLevel }) => requiredLevel));
  }

  list(): GuestInfoInit[] {
    return [...this.#admitted.values()].map(({ record, guest: { coordinator, problem } }) => ({
      guest: record,
      state: stateOf(coordinator, problem),
      problem,
      stores: coordinator?.cluster.stores.all().filter(({ lifecycle }) => lifecycle !== "tombstone").length ?? 0,
      connectedStores: coordinator === undefined ? 0 : connectedStores(coordinator),
      regions: coordinator?.cluster.regions.size ?? 0,
      featureLevel: coordinator?.featureLevel() ?? 0,
    }));
  }

  /** Admits a cluster, durably. If it is already admitted, replaces its name and CAs. */
  add(request: AddGuestRequest, caller: Caller | undefined): Promise<void> {
    const { host, logger, clock } = this.#options;
    const { guestId: clusterId, name, authorities, origin } = request;
    this.#check(request, caller);
    return this.#changes.run(async () => {
      const known = this.#admitted.get(clusterId);
      if (authorities !== "" && authorities !== known?.record.authorities)
        this.#checkAuthorities(clusterId, authorities);
      if (known !== undefined) {
        if (known.record.name === name && known.record.authorities === authorities) return;
        const record = { ...known.record, name, authorities };
        await host.records.saveGuest(record);
        this.#admitted.set(clusterId, { ...known, record });
        logger.log("info", "a guest's name or CAs changed", { clusterId, name, origin });
        return;
      }
      if (await host.records.wasGuest(clusterId)) {
        const why = `cluster ${clusterId} was removed from this PD for good`;
        throw new RheaError("OPERATION_REFUSED", `${why}: give its stores a new clusterId, and copyOf ${clusterId}`);
      }
      this.#requireCapacity();
      const admittedAt = Math.floor(clock.wallMs());
      const record = { clusterId, name, authorities, origin, admittedAt, removed: false };
      const loss = lossAtRegistration(request, host, admittedAt);
      await host.records.saveGuest(record, loss);
      logger.log("info", "admitted a guest", { clusterId, name, origin, hasData: loss !== undefined });
      if (!this.#isClosed) await this.#admit(record);
    });
  }

  /** Ends a guest permanently, and deletes its records. Repeating it changes nothing. */
  remove({ guestId: clusterId, force, origin }: RemoveGuestRequest): Promise<void> {
    const { host, logger } = this.#options;
    return this.#changes.run(async () => {
      const known = this.#admitted.get(clusterId);
      if (known === undefined && !(await host.records.wasGuest(clusterId)))
        throw new RheaError(
          "NOT_FOUND",
          `cluster ${clusterId} is not a guest of this PD: see rheactl pd clusters list`,
        );
      if (known !== undefined) {
        const { record, guest } = known;
        if (!force) requireStopped(guest);
        await host.records.saveGuest({ ...record, authorities: "", removed: true });
        this.#admitted.delete(clusterId);
        await guest.stop(`cluster ${clusterId} was removed from this PD`);
        logger.log("warn", "removed a guest", { clusterId, name: record.name, origin });
      }
      await host.records.purgeGuest(clusterId);
    });
  }

  /** Closes all sessions with this message. Resolves when the guests' pending writes have ended. */
  async close(message: string): Promise<void> {
    this.#isClosed = true;
    await Promise.all(this.all().map((guest) => guest.stop(message)));
  }

  #admit(record: PdGuestRecord): Promise<void> {
    const guest = new Guest(record.clusterId, this.#options);
    this.#admitted.set(record.clusterId, { record, guest });
    return guest.start();
  }

  #check({ guestId, name, authorities, origin }: AddGuestRequest, caller: Caller | undefined): void {
    const { host } = this.#options;
    const refuse = (why: string) => new RheaError("INVALID_ARGUMENT", `cluster ${guestId} cannot be a guest: ${why}`);
    if (!Number.isSafeInteger(guestId) || guestId < 1) throw refuse("an id is a whole number from 1 to 2^53 - 1");
    if (guestId === host.clusterId) throw refuse("PD belongs to it");
    if (!NAME.test(name) || !NAME.test(origin))
      throw refuse("its name has up to 63 lower-case letters, digits, dots and dashes");
    if (authorities.length > MAX_AUTHORITIES_BYTES)
      throw refuse(`its CAs have ${authorities.length} bytes, ${MAX_AUTHORITIES_BYTES} are allowed`);
    // A caller with a cluster id has a certificate, so TLS is on and the guest needs CAs.
    if (caller !== undefined && caller.clusterId !== 0 && authorities === "")
      throw refuse("this PD uses TLS, so give the CA that signs the guest's certificates");
    if (caller?.clusterId === 0 && authorities !== "") throw refuse("this PD does not use TLS, so give no CA");
  }

  #checkAuthorities(clusterId: number, authorities: string): void {
    const others = [...this.#admitted].flatMap(([id, { record }]) => (id === clusterId ? [] : record.authorities));
    this.#options.checkAuthorities?.(authorities, others);
  }

  #requireCapacity(): void {
    if (this.#admitted.size >= MAX_GUESTS)
      throw new RheaError("OPERATION_REFUSED", `PD has ${MAX_GUESTS} guests, and takes no more: use another PD`);
  }
}

function stateOf(coordinator: Coordinator | undefined, problem: string): string {
  if (coordinator === undefined) return problem === "" ? "loading" : "failed";
  return coordinator.loss.isLost ? "records-lost" : coordinator.isBootstrapped ? "serving" : "new";
}

/** Throws OPERATION_REFUSED while stores of the guest run, or may. */
function requireStopped({ clusterId, coordinator, problem }: Guest): void {
  const refuse = (why: string) =>
    new RheaError("OPERATION_REFUSED", `cluster ${clusterId} ${why}, or force the removal`);
  const connected = coordinator === undefined ? 0 : connectedStores(coordinator);
  if (connected > 0) throw refuse(`has ${connected} stores that are running: stop them first`);
  if (coordinator === undefined ? problem === "" : coordinator.awaitsStores())
    throw refuse("may be running, since its stores have had no time to find PD's leader: try again in a minute");
}

function connectedStores({ loss, sessions }: Coordinator): number {
  return loss.isLost ? loss.storeReports.stores().length : sessions.size;
}

/**
 * A guest that has data starts with its metadata marked as lost. Otherwise an empty store that registers first would
 * bootstrap a second cluster.
 */
function lossAtRegistration(
  { guestId, hasData }: AddGuestRequest,
  host: Coordinator,
  since: number,
): PdLoss | undefined {
  if (hasData === null && host.loss.state !== undefined) {
    throw new RheaError(
      "OPERATION_REFUSED",
      `this PD has lost its records before, so cluster ${guestId} may be a guest that it forgot: say whether its stores hold data (--has-data or --no-has-data)`,
    );
  }
  if (hasData !== true) return undefined;
  return {
    since,
    evidence: "the cluster had data before this PD admitted it",
    rebuiltAt: 0,
    whole: false,
    storesClusterId: 0,
  };
}
