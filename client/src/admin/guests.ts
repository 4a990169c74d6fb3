/** Admin calls for a shared PD. The host cluster owns the PD, and guest clusters use it too. */
import { RheaError } from "@rhea/common";
import { PdMethods, type GuestInfo } from "@rhea/proto";
import type { CallOptions } from "../options.js";
import type { PdClient, WithTimeout } from "./pd-client.js";

/** A cluster that uses the PD of another one, its host. */
export interface GuestCluster {
  readonly clusterId: number;
  readonly name: string;
  /** The CAs that sign its certificates, in PEM; empty without TLS. */
  readonly authorities: string;
  /** Who admitted it: operator or user. */
  readonly origin: string;
  /** `new` (it has no region yet), `serving`, `records-lost`, `loading`, or `failed`. */
  readonly state: string;
  /** Why it has failed; else empty. */
  readonly problem: string;
  readonly stores: number;
  readonly connectedStores: number;
  readonly regions: number;
  readonly featureLevel: number;
}

/** A cluster that is to use this PD. */
export interface GuestRequest {
  readonly clusterId: number;
  /** A display name: up to 63 lower-case letters, digits, dots and dashes. Default none. */
  readonly name?: string | undefined;
  /** With TLS: the CAs that sign its certificates, in PEM. They are trusted for this cluster alone. */
  readonly authorities?: string | undefined;
  /**
   * True if its stores hold data: it is then served after `rebuildRecords`. Required by a PD that has ever lost its
   * metadata.
   */
  readonly hasData?: boolean | undefined;
  /** Default "user". */
  readonly origin?: "operator" | "user";
}

/** Only for administrators of the cluster to which PD belongs; others get PERMISSION_DENIED. */
export interface GuestAdmin {
  guests(options?: CallOptions): Promise<GuestCluster[]>;
  /**
   * Admits a cluster, or replaces the name and CAs of one that is already admitted. Rejects with OPERATION_REFUSED
   * where PD has 100 guests or the id was removed.
   */
  addGuest(guest: GuestRequest, options?: CallOptions): Promise<void>;
  /**
   * Deletes a guest cluster's metadata; its id is never served again. `force`: although its stores are running. Rejects
   * with NOT_FOUND, OPERATION_REFUSED.
   */
  removeGuest(
    clusterId: number,
    options?: CallOptions & { readonly force?: boolean; readonly origin?: "operator" | "user" },
  ): Promise<void>;
}

function requireId(clusterId: number): number {
  if (Number.isSafeInteger(clusterId) && clusterId >= 1) return clusterId;
  throw new RheaError("INVALID_ARGUMENT", `cluster id ${clusterId}: expected a whole number from 1 to 2^53 - 1`);
}

function guestOf({ guest, state, problem, stores, connectedStores, regions, featureLevel }: GuestInfo): GuestCluster {
  const { clusterId = 0, name = "", authorities = "", origin = "" } = guest ?? {};
  return { clusterId, name, authorities, origin, state, problem, stores, connectedStores, regions, featureLevel };
}

export function guestCalls(pd: PdClient, withTimeout: WithTimeout): GuestAdmin {
  const { header } = pd;
  return {
    guests: async (options) =>
      (await pd.call(PdMethods.ListGuests, { header }, withTimeout(options))).guests.map(guestOf),
    async addGuest({ clusterId, name = "", authorities = "", hasData, origin = "user" }, options) {
      const request = { header, guestId: requireId(clusterId), name, authorities, hasData: hasData ?? null, origin };
      await pd.call(PdMethods.AddGuest, request, withTimeout(options));
    },
    async removeGuest(clusterId, options) {
      const { force = false, origin = "user" } = options ?? {};
      await pd.call(
        PdMethods.RemoveGuest,
        { header, guestId: requireId(clusterId), force, origin },
        withTimeout(options),
      );
    },
  };
}
