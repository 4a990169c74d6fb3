/** Simulated etcd watch clients. Each connects to a random store, requests progress notifications, and resumes from its last revision after a disconnect. */
import { InvariantError, sleep } from "@rhea/common";
import { toBytes } from "@rhea/proto";
import { WatchRequest, WatchResponse } from "@rhea/proto/etcd";
import { drawKeys } from "./callers.js";
import { drawPort, type KeyspaceCluster } from "./keyspace-cluster.js";
import type { KeyspaceHistory, Notes } from "./history.js";
import { ALL_KEYS, type Keys } from "./model.js";
import { CODE, type Line, type Port } from "./ports.js";
import { keysOf, kvOf } from "./wire.js";

const PROGRESS = toBytes(WatchRequest, { progressRequest: {} });
/** Legitimate reasons for a stream to end: its client disconnected, or read too slowly. */
const EXPECTED_ERRORS = /the connection is lost|compaction has overtaken/;

/** It starts when constructed. */
export class Watcher {
  readonly #site: KeyspaceCluster;
  readonly #history: KeyspaceHistory;
  /** It watches all keys, and no compaction passes it. */
  readonly #isRecorder: boolean;
  readonly #keys: Keys;
  /** The history of the keyspace incarnation that it expects to be watching. A replica that lags may still have an earlier one. */
  #notes: Notes;
  /** In each keyspace: the first revision that it has not received. 0: it watches from the current revision. */
  readonly #next = new Map<Notes, number>();
  #isClosed = false;

  constructor(site: KeyspaceCluster, history: KeyspaceHistory, isRecorder: boolean) {
    this.#site = site;
    this.#history = history;
    this.#isRecorder = isRecorder;
    this.#keys = isRecorder ? ALL_KEYS : drawKeys(site.random);
    this.#notes = history.latest;
    this.#keepWatching().catch(site.onViolation);
  }

  /** Describes the revision that it still waits for; empty if it has caught up. */
  get missing(): string {
    const { latest, name } = this.#history;
    const next = this.#next.get(latest) ?? 1;
    return next > latest.newest ? "" : `a watcher of ${name} waits for revision ${next} of ${latest.newest}`;
  }

  close(): void {
    this.#isClosed = true;
  }

  async #keepWatching(): Promise<void> {
    const { random, scheduler } = this.#site;
    while (!this.#isClosed) {
      const port = drawPort(this.#site);
      if (port !== undefined) await this.#follow(port);
      await sleep(scheduler, random.between(5, this.#isRecorder ? 50 : random.pick([50, 1_000])));
    }
  }

  /** Resolves when the stream has ended. Once all is healed it stays, so a stream that is stuck is a violation. */
  #follow(port: Port): Promise<void> {
    const { random, scheduler, count } = this.#site;
    const restRatio = this.#isRecorder ? 0 : random.pick([0, 0.02, 0.2]);
    const isHealed = (): boolean => this.#site.phase === "healed";
    const requiresLeader = random.chance(0.5);
    let isCreated = false;
    return new Promise((resolve) => {
      const line = port.call(this.#history.name, "Watch/Watch", {
        requiresLeader,
        restMs: () => (!isHealed() && random.chance(restRatio) ? random.between(1, random.pick([20, 2_000])) : 0),
        onMessage: (bytes) => {
          const response = WatchResponse.decode(bytes);
          if (response.created && isCreated) this.#fail("is created twice");
          isCreated = true;
          this.#take(response, line);
        },
        onEnd: ({ code, message }) => {
          asking.cancel();
          const isGone = code === CODE.notFound && this.#history.absence.fromMs < Infinity;
          if (code !== CODE.unavailable && !isGone) this.#fail(`ends with ${code}: ${message}`);
          const isFair = EXPECTED_ERRORS.test(message) || (requiresLeader && message === "etcdserver: no leader");
          if (isCreated && port.isOpen && this.#history.absence.fromMs === Infinity && !isFair)
            this.#fail(`ends though its connection is up: ${message}`);
          count("watchResumed");
          resolve();
        },
      });
      const ask = (): void => {
        line.send(PROGRESS);
        asking = scheduler.setTimer(random.between(1, 600), ask);
      };
      let asking = scheduler.setTimer(random.between(1, 100), ask);
      scheduler.setTimer(random.between(100, 4_000), () => isHealed() || line.cancel());
      const startRevision = this.#next.get(this.#notes) ?? 1;
      line.send(toBytes(WatchRequest, { createRequest: { ...keysOf(this.#keys), startRevision, prevKv: true } }));
    });
  }

  #take({ header, created, canceled, compactRevision, events }: WatchResponse, line: Line): void {
    const { queue, random, count } = this.#site;
    const { clusterId = 0, revision = 0 } = header ?? {};
    const notes = this.#history.hear(clusterId, revision, queue.nowMs);
    const from = this.#next.get(notes) ?? 1;
    if (notes !== this.#notes) {
      if (!created) this.#fail("goes on in another keyspace");
      this.#notes = notes;
      line.cancel();
    } else if (canceled) {
      if (this.#isRecorder || compactRevision <= from || compactRevision > notes.compacted.asked)
        this.#fail(`from ${from} is cancelled, with a compaction at ${compactRevision}`);
      this.#next.set(notes, random.pick([0, compactRevision]));
      count("watchCompacted");
      line.cancel();
    } else if (created) this.#next.set(notes, from === 0 ? revision + 1 : from);
    else {
      const changes = events.flatMap(({ kv, prevKv }) =>
        kv === null ? [] : [{ kv: kvOf(kv), previous: prevKv === null ? undefined : kvOf(prevKv) }],
      );
      const to = changes.at(-1)?.kv.modRevision ?? revision;
      if ((changes[0]?.kv.modRevision ?? revision + 1) < from) this.#fail(`goes back from ${from} to ${to}`);
      notes.observations.push({ ...this.#keys, from, to, changes });
      if (this.#isRecorder) notes.eventLog.push(...changes);
      if (changes.length === 0) count("watchProgress");
      this.#next.set(notes, to + 1);
    }
  }

  #fail(what: string): void {
    this.#site.onViolation(new InvariantError(`keyspace ${this.#history.name}: a watch ${what}`));
  }
}
