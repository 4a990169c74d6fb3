/**
 * The ports that each process of a local cluster gets unless they are busy. Pure.
 *
 * Ports come in blocks of ten. The first block holds two ports for each of PD's at most five members; their ordinals
 * keep rising, and so wrap around. Each store has one of the next blocks, and uses at most its first three ports, which
 * leaves base + 15 for the gateway. These are only preferences: the launcher resolves collisions.
 */
import type { OperatorState, ProcessEntry } from "./state-file.js";

const DEFAULT_BASE = 7400;
const DEFAULT_ETCD_PORT = 2379;
const DEFAULT_GATEWAY_PORT = 7480;
const MIN_BASE = 1024;
/** Leaves room for the stores and the raft ports above it. */
const MAX_BASE = 64_000;

/** What {@link isPortBase} accepts, for error messages. */
export const PORT_BASE_RANGE = `a whole number from ${MIN_BASE} to ${MAX_BASE}`;

export function isPortBase(base: number): boolean {
  return Number.isInteger(base) && base >= MIN_BASE && base <= MAX_BASE;
}

/** A PD member's client port. Its status port is the next one. */
export function pdPort(ordinal: number, base = DEFAULT_BASE): number {
  return base + 2 * (ordinal % 5);
}

/** A store's client port. Its status port is the next one. */
export function storePort(ordinal: number, base = DEFAULT_BASE): number {
  return base + 10 * (ordinal + 1);
}

/** A store's etcd port. Without a base, the first store listens where etcd's clients connect by default. */
export function etcdPort(ordinal: number, base?: number): number {
  return base === undefined ? DEFAULT_ETCD_PORT + ordinal : storePort(ordinal, base) + 2;
}

/** The port of the HTTP API. Its status port is the next one. */
export function gatewayPort(base?: number): number {
  return base === undefined ? DEFAULT_GATEWAY_PORT : base + 15;
}

/** Moves all ports of a stopped cluster to a base. A process that has no port yet gets one when it starts. */
export function withPortBase(state: OperatorState, portBase: number): OperatorState {
  const move = <T extends ProcessEntry>(entry: T, port: number): T =>
    entry.port === 0 ? entry : { ...entry, port, statusPort: port + 1 };
  return {
    ...state,
    portBase,
    ...(state.gateway && { gateway: move(state.gateway, gatewayPort(portBase)) }),
    pds: state.pds.map((entry) => move(entry, pdPort(entry.ordinal, portBase))),
    stores: state.stores.map((entry) => ({
      ...move(entry, storePort(entry.ordinal, portBase)),
      etcdPort: etcdPort(entry.ordinal, portBase),
    })),
  };
}
