/** Kubernetes Events: what `kubectl describe` shows at the end. */
import { RheaError, TokenBucket, setBounded, type Environment, type TimerHandle } from "@rhea/common";
import { defined } from "../defined.js";
import { isKubeNotFound, RESOURCES, type KubeClient, type KubeEvent, type KubeObject } from "../kube/index.js";
import { microTime } from "./kube-time.js";

const SERIES_INTERVAL_MS = 60_000;
const SERIES_END_MS = 6 * 60_000;
const BURST = 25;
const REFILL_MS = 300_000;
const MAX_SERIES = 1_000;
const MAX_PENDING = 1_000;
const MAX_NOTE_BYTES = 1_024;

/** An event to record. */
export interface EventInput {
  /** The object it is about; needs apiVersion, kind and metadata. */
  readonly regarding: KubeObject;
  readonly type: "Normal" | "Warning";
  /** Why, one word in CamelCase: `ScalingOut`. */
  readonly reason: string;
  /** What the controller did, one word in CamelCase: `CreateStore`. */
  readonly action: string;
  /** A human-readable message, truncated to 1,024 bytes. */
  readonly note: string;
  /** Bypasses the rate limit. Only for events whose rate is bounded by the work that they report. */
  readonly isExempt?: boolean;
}

export interface EventRecorderOptions extends Pick<Environment, "clock" | "scheduler" | "logger"> {
  readonly client: Pick<KubeClient, "create" | "mergePatch">;
  /** Name of the controller: `rheakv.io/operator`. */
  readonly controller: string;
  /** Name of this process: the pod. */
  readonly instance: string;
}

/** Repetitions of one event, as in EventSeries. */
interface Series {
  /** Undefined until the event was created. */
  name: string | undefined;
  readonly namespace: string;
  readonly input: EventInput;
  count: number;
  /** Count that the API server has; below `count` while a write waits. */
  writtenCount: number;
  lastMs: number;
  lastWallMs: number;
  writtenMs: number;
  timer: TimerHandle | undefined;
}

/**
 * Writes events. Never fails its caller: what cannot be written is logged and dropped.
 * An event that repeats (same object, type, reason, action and note) within six minutes is one object whose count goes
 * up, written at most once a minute. Each object may have 25 new events per reason, and one more every five minutes.
 */
export class EventRecorder {
  readonly #options: EventRecorderOptions;
  /** Least recently seen first. */
  readonly #allSeries = new Map<string, Series>();
  readonly #buckets = new Map<string, TokenBucket>();
  readonly #pending: Series[] = [];
  #writing: Promise<void> | undefined;
  #names = 0;
  #isClosed = false;

  constructor(options: EventRecorderOptions) {
    this.#options = options;
  }

  /** Records an event; returns at once. */
  record(input: EventInput): void {
    const { clock, logger } = this.#options;
    if (this.#isClosed) return;
    const now = clock.monotonicMs();
    const id = JSON.stringify([objectId(input.regarding), input.type, input.reason, input.action, input.note]);
    const known = this.#allSeries.get(id);
    this.#allSeries.delete(id);
    if (known !== undefined && now - known.lastMs < SERIES_END_MS) {
      this.#allSeries.set(id, known);
      known.count += 1;
      known.lastMs = now;
      known.lastWallMs = clock.wallMs();
      this.#schedule(known, now);
      return;
    }
    if (known !== undefined) this.#flushCount(known);
    if (input.isExempt !== true && !this.#takeToken(input, now)) {
      logger.log("debug", "event dropped: too many of its reason", { reason: input.reason, note: input.note });
      return;
    }
    const series: Series = {
      name: undefined,
      namespace: input.regarding.metadata?.namespace ?? "default",
      input,
      count: 1,
      writtenCount: 0,
      lastMs: now,
      lastWallMs: clock.wallMs(),
      writtenMs: now,
      timer: undefined,
    };
    this.#allSeries.set(id, series);
    this.#forgetOldest();
    this.#push(series);
  }

  /** Resolves when all that was recorded is written or dropped, counts that wait for their interval excepted. */
  async flush(): Promise<void> {
    while (this.#writing !== undefined) await this.#writing;
  }

  /** Flushes pending events and counts, and stops. */
  async close(): Promise<void> {
    this.#isClosed = true;
    for (const series of this.#allSeries.values()) this.#flushCount(series);
    await this.flush();
    this.#allSeries.clear();
  }

  #schedule(series: Series, now: number): void {
    if (series.timer !== undefined) return;
    series.timer = this.#options.scheduler.setTimer(Math.max(0, series.writtenMs + SERIES_INTERVAL_MS - now), () =>
      this.#flushCount(series),
    );
  }

  #flushCount(series: Series): void {
    series.timer?.cancel();
    series.timer = undefined;
    if (series.count > series.writtenCount) this.#push(series);
  }

  #forgetOldest(): void {
    for (const [id, series] of this.#allSeries) {
      if (this.#allSeries.size <= MAX_SERIES && this.#options.clock.monotonicMs() - series.lastMs < SERIES_END_MS)
        break;
      this.#flushCount(series);
      this.#allSeries.delete(id);
    }
  }

  /** As client-go's spam filter, but per reason too, so that frequent events cannot crowd out rare ones. */
  #takeToken({ regarding, reason }: EventInput, now: number): boolean {
    const key = `${objectId(regarding)}/${reason}`;
    const bucket = this.#buckets.get(key) ?? new TokenBucket({ burst: BURST, msPerToken: REFILL_MS });
    setBounded(this.#buckets, key, bucket, MAX_SERIES);
    if (bucket.balance(now) < 1) return false;
    bucket.take(1, now);
    return true;
  }

  #push(series: Series): void {
    if (this.#pending.includes(series)) return;
    if (this.#pending.length >= MAX_PENDING) {
      this.#options.logger.log("warn", "event dropped: too many are queued for the API server", {
        reason: series.input.reason,
      });
      return;
    }
    this.#pending.push(series);
    this.#writing ??= this.#writeAll();
  }

  async #writeAll(): Promise<void> {
    for (let series = this.#pending.shift(); series !== undefined; series = this.#pending.shift()) {
      const { count } = series;
      try {
        await this.#writeOne(series);
      } catch (thrown) {
        const error = RheaError.from(thrown);
        this.#options.logger.log("warn", "event not written", {
          reason: series.input.reason,
          note: series.input.note,
          code: error.code,
          error: error.message,
        });
      }
      // Also after a failure: the next count is tried after the interval, not at once.
      series.writtenCount = count;
      series.writtenMs = this.#options.clock.monotonicMs();
      if (series.count > count) this.#schedule(series, series.writtenMs);
    }
    this.#writing = undefined;
  }

  async #writeOne(series: Series): Promise<void> {
    const lastObservedTime = microTime(series.lastWallMs);
    if (series.name !== undefined) {
      const key = { namespace: series.namespace, name: series.name };
      try {
        await this.#options.client.mergePatch(RESOURCES.events, key, {
          series: { count: series.count, lastObservedTime },
        });
        return;
      } catch (error) {
        // Events expire after an hour, so create it again.
        if (!isKubeNotFound(error)) throw error;
      }
    }
    const created = await this.#options.client.create(RESOURCES.events, this.#eventObject(series));
    series.name = created.metadata?.name;
  }

  #eventObject(series: Series): KubeEvent {
    const { input, count } = series;
    this.#names += 1;
    const about = (input.regarding.metadata?.name ?? "").slice(0, 200);
    return {
      metadata: {
        name: `${about}.${Math.floor(this.#options.clock.wallMs()).toString(16)}${this.#names.toString(16).padStart(4, "0")}`,
        namespace: series.namespace,
      },
      eventTime: microTime(series.lastWallMs),
      reportingController: this.#options.controller,
      reportingInstance: this.#options.instance.slice(0, 128),
      type: input.type,
      reason: input.reason,
      action: input.action,
      note: truncated(input.note),
      regarding: referenceTo(input.regarding),
      ...(count === 1 ? {} : { series: { count, lastObservedTime: microTime(series.lastWallMs) } }),
    };
  }
}

/** The API server counts bytes, and rejects the whole event if there are too many. */
function truncated(note: string): string {
  if (Buffer.byteLength(note) <= MAX_NOTE_BYTES) return note;
  const { read } = new TextEncoder().encodeInto(note, new Uint8Array(MAX_NOTE_BYTES - Buffer.byteLength("…")));
  return `${note.slice(0, read)}…`;
}

function objectId({ kind, metadata }: KubeObject): string {
  return `${kind ?? ""}/${metadata?.namespace ?? ""}/${metadata?.name ?? ""}/${metadata?.uid ?? ""}`;
}

function referenceTo({ apiVersion, kind, metadata }: KubeObject): NonNullable<KubeEvent["regarding"]> {
  const { name, namespace, uid, resourceVersion } = metadata ?? {};
  return defined({ apiVersion, kind, name, namespace, uid, resourceVersion });
}
