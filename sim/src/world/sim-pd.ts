/**
 * One PD member of a simulation: the real process logic on a virtual disk, network and clock. A member may exit only
 * for an injected disk error. Any other exit is a violation.
 */
import { RheaError } from "@rhea/common";
import { DEFAULT_SETTINGS, startMember, type ClusterSettings, type Pd, type RunningPd } from "@rhea/pd";
import { FEATURE_LEVEL } from "@rhea/proto";
import { openMemoryKv } from "@rhea/store";
import { isPlannedFault, SimProcess, type Incarnation } from "./sim-process.js";
import type { SimContext } from "./context.js";

/** What all members of a cluster share. */
export interface SimPdOptions extends SimContext {
  readonly settings: Partial<ClusterSettings>;
  /** Undefined: drawn by the first member. */
  readonly clusterId: number | undefined;
  /** Asked at each start; default false. */
  readonly awaitRestore?: (() => boolean) | undefined;
}

export class SimPd extends SimProcess<RunningPd> {
  readonly address = `${this.node}:7400`;
  readonly #context: SimPdOptions;
  /** Reaches the internals of the latest incarnation, which `startMember` passes to its status server. */
  #member: (() => Pd | undefined) | undefined;

  /** Members count from 1; the others join the first. */
  constructor(context: SimPdOptions, ordinal: number) {
    super(context, `pd${ordinal}`, 0.01);
    this.#context = context;
  }

  /** Its engine, while it runs and leads. */
  get leading(): Pd["leading"] {
    return this.running === undefined ? undefined : this.#member?.()?.leading;
  }

  protected async open({ env, isOver, onFatal }: Incarnation): Promise<void> {
    const { node, address } = this;
    const running = await startMember(
      {
        clusterId: this.#context.clusterId,
        name: node,
        address,
        advertiseAddress: undefined,
        dataDir: "/pd",
        join: node === "pd1" ? [] : ["pd1:7400"],
        isExpected: false,
        awaitRestore: this.#context.awaitRestore?.(),
        version: "sim",
        featureLevel: FEATURE_LEVEL,
        settings: { ...DEFAULT_SETTINGS, ...this.#context.settings },
        raft: { tickMs: 50 },
      },
      {
        env,
        openKv: (directory) => openMemoryKv({ disk: env.disk, directory, rewriteBytes: 256 * 1024 }),
        openStatus: (member) => {
          if (!isOver()) this.#member = member;
          return Promise.resolve({ address: `${node}:7401`, close: () => Promise.resolve() });
        },
        onFatal,
        onLogLevel: () => undefined,
      },
    );
    if (!isOver()) this.running = running;
  }

  protected onFailure(error: RheaError): void {
    if (isPlannedFault(error)) return;
    this.#context.onViolation(new RheaError(error.code, `${this.node}: ${error.message}`, { cause: error }));
  }
}
