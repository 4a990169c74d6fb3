/**
 * Asks the cluster when one user's certificates were revoked: PD, or else the stores, which keep PD's list on disk. A
 * PD that is empty or has lost its records may not have heard from them yet, so its answer does not count.
 */
import type { Admin } from "@rhea/client";
import { RheaError, isUnknownCall, type Net, type RpcChannel } from "@rhea/common";
import { KvMethods } from "@rhea/proto";

const CALL = { timeoutMs: 2_000 };

interface Options {
  /** Absent without `--pd`. It and `net` call with the gateway's certificate of the user. */
  readonly admin: Admin | undefined;
  readonly net: Net;
  readonly stores: readonly string[];
  readonly clusterId: number;
}

export class RevocationSource {
  readonly #options: Options;
  readonly #channels = new Map<string, RpcChannel>();
  /** The stores that PD or a store has listed, for when none of the given ones answers. */
  #listed: readonly string[] = [];
  #isClosed = false;
  /** The subjects that PD last listed for the user. Undefined if it keeps none, or has not answered. */
  subjectIds: readonly number[] | undefined;

  constructor(options: Options) {
    this.#options = options;
  }

  /**
   * The Unix time before which the certificates are revoked; 0 if none is. Rejects with PERMISSION_DENIED if the
   * gateway's own is among them, and with another error if nobody can tell.
   */
  async beforeMs(): Promise<number> {
    let failure = new RheaError("UNAVAILABLE", "no server says which certificates are revoked");
    const { stores } = this.#options;
    for (const ask of [() => this.#askPd(), () => this.#askStores(stores), () => this.#askStores(this.#listed)]) {
      try {
        const answer = await ask();
        if (answer !== undefined) return answer;
      } catch (thrown) {
        failure = RheaError.from(thrown);
        if (failure.code === "PERMISSION_DENIED") break;
      }
    }
    throw failure;
  }

  close(): void {
    this.#isClosed = true;
    for (const channel of this.#channels.values()) channel.close();
  }

  async #askPd(): Promise<number | undefined> {
    const { admin } = this.#options;
    if (admin === undefined) return undefined;
    const { bootstrapped, loss, config, user } = await admin.clusterInfo(CALL);
    if (user !== null) this.subjectIds = user.subjects?.ids;
    // PD shows a user only its own entry.
    if (bootstrapped && loss?.rebuiltAt !== 0) return config?.revocations?.list[0]?.beforeMs ?? 0;
    this.#listed = (await admin.stores(CALL)).flatMap(({ store }) => store?.address ?? []);
    return undefined;
  }

  /** One store may be cut off from PD, so the latest time counts, and so does any refusal. */
  async #askStores(addresses: readonly string[]): Promise<number | undefined> {
    const results = await Promise.allSettled(addresses.map((address) => this.#askStore(address)));
    const errors = results.flatMap((one) => (one.status === "rejected" ? [RheaError.from(one.reason)] : []));
    const answers = results.flatMap((one) => (one.status === "fulfilled" ? [one.value] : []));
    const error =
      errors.find(({ code }) => code === "PERMISSION_DENIED") ?? (answers.length === 0 ? errors[0] : undefined);
    if (error !== undefined) throw error;
    return answers.length === 0 ? undefined : Math.max(...answers);
  }

  async #askStore(address: string): Promise<number> {
    const { net, clusterId } = this.#options;
    if (this.#isClosed) throw new RheaError("SHUTTING_DOWN", "the gateway is shutting down");
    const channel = this.#channels.getOrInsertComputed(address, () => net.connect(address));
    try {
      const { beforeMs, storeAddresses } = await channel.unary(KvMethods.Revocation, { clusterId }, CALL);
      this.#listed = storeAddresses;
      return beforeMs;
    } catch (error) {
      // The next connection presents a renewed certificate.
      this.#channels.delete(address);
      channel.close();
      if (!isUnknownCall(RheaError.from(error))) throw error;
      const why = `the store at ${address} does not report revocations: check the address, or pass --pd`;
      throw new RheaError("UNAVAILABLE", why, { cause: error });
    }
  }
}
