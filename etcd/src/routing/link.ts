/** Client side of the relay stream, over which this store forwards etcd calls to replicas on another store. */
import { TransientMap, type Clock, type RpcChannel, type RpcStream, type TimerHandle } from "@rhea/common";
import { KeyspaceMethods, type QueueDelay, type RelayFrame, type RelayFrames, type RelayFramesInit } from "@rhea/proto";
import { KEEP_ALIVE_PATH, WATCH_PATH, requestMemoryBytes, type CallListener } from "../call.js";
import { NOOP_LISTENER, outcomeOf, type ReplicaCall } from "../replica-call.js";
import type { Host } from "../host.js";
import { ERRORS } from "../status.js";
import { FrameSender, FlowWindow } from "./flow-control.js";

const HELLO_MS = 1_000;
/** How long to wait before reconnecting after a failure. */
const RECONNECT_DELAY_MS = 50;
/** With this much unsent data, new calls are refused and retried by their router. */
const QUEUED_BYTES = 32 << 20;
/** While `fromBytes` are unsent, each keyspace may add `watchBytes` of watch requests. */
const CONGESTION = { fromBytes: 2 << 20, watchBytes: 8 << 20 } as const;
/** What the calls of a link may add to their response windows. Watches last long, so they have their own budget. */
const WINDOW_BUDGET_BYTES = 4 << 20;
const CANCELLED = outcomeOf({ code: 1, message: "" });

type OnDelay = (delay: QueueDelay) => void;

/**
 * No call is sent before the other store has answered the handshake, so a failed connect proves that nothing was
 * applied.
 */
class Link {
  readonly channel: RpcChannel;
  /** Resolves when the link is open or has failed. */
  readonly opening: Promise<void>;
  /** `leaving`: the other store is draining. The link takes no new calls, and closes after its last one. */
  state: "opening" | "open" | "leaving" | "closed" = "opening";
  /** When the last message came from the other store, in monotonic time. */
  lastReceivedAtMs = -Infinity;
  readonly #stream: RpcStream<RelayFrames, RelayFramesInit>;
  readonly #clock: Clock;
  readonly #sender: FrameSender;
  readonly #calls = new TransientMap<number, { readonly call: ReplicaCall; readonly flow: FlowWindow }>();
  /** By keyspace: the bytes of watch requests since the link became congested. */
  readonly #congestedBytes = new Map<string, number>();
  readonly #watchBudget = { freeBytes: WINDOW_BUDGET_BYTES };
  readonly #callBudget = { freeBytes: WINDOW_BUDGET_BYTES };
  readonly #timer: TimerHandle;
  readonly #onUnusable: () => void;
  #onOpened: () => void = () => undefined;
  #lastCall = 0;

  constructor(host: Host, address: string, onDelay: OnDelay, onUnusable: () => void) {
    this.#clock = host.clock;
    this.channel = host.net.connect(address);
    this.opening = new Promise((resolve) => (this.#onOpened = resolve));
    this.#onUnusable = onUnusable;
    this.#stream = this.channel.stream(KeyspaceMethods.Relay);
    this.#sender = new FrameSender(this.#stream, host.scheduler);
    this.#timer = host.scheduler.setTimer(HELLO_MS, () => this.close());
    const onMessage = (message: RelayFrames): void => {
      message.queueDelays.forEach(onDelay);
      this.#onMessage(message);
    };
    this.#stream.listen({ onMessage, onClose: () => this.close() });
    this.#stream.send({ clusterId: host.clusterId });
  }

  /**
   * Forwards a call. It ends as `misdirected` if it was not sent, so that it can be retried, and as `connectionLost`,
   * with an unknown outcome, if the link closes first.
   */
  serve(call: ReplicaCall): CallListener {
    if (this.state !== "open" || this.#stream.queuedBytes > QUEUED_BYTES) {
      call.end(outcomeOf(ERRORS.misdirected));
      return NOOP_LISTENER;
    }
    const budget = call.path === WATCH_PATH ? this.#watchBudget : this.#callBudget;
    // A stream of renewals needs no wider window, and would keep it for good.
    const flow = new FlowWindow(++this.#lastCall, this.#sender, call.path === KEEP_ALIVE_PATH ? undefined : budget);
    const { keyspace, path, caller, requiresLeader } = call;
    this.#calls.set(flow.call, { call, flow });
    // The wire field is a uint32 in which 0 means no deadline, so an overdue call must send 1.
    const leftMs = Math.max(1, Math.ceil(call.deadlineMs - this.#clock.monotonicMs()));
    const timeoutMs = leftMs < 2 ** 32 ? leftMs : 0;
    this.#sender.open(flow.call, { keyspace, path, caller, requiresLeader, timeoutMs });
    const onCancel = (): void => {
      this.#sender.frameFor(flow.call).end = CANCELLED;
      this.#forget(flow.call);
    };
    const onMessage = (request: Uint8Array): void => {
      if (path === WATCH_PATH && !this.#admitsWatchRequest(keyspace, request)) {
        onCancel();
        call.end(outcomeOf(ERRORS.tooManyRequests));
      } else if (!flow.send(request)) call.hold(true);
    };
    return { onMessage, onEnd: NOOP_LISTENER.onEnd, onDrain: () => flow.pause(false), onCancel };
  }

  reportDelayedRenewals(keyspaces: string[]): void {
    if (this.state === "open") this.#sender.report({ delayedRenewals: keyspaces });
  }

  drain(): void {
    this.#sender.flush();
    this.#stream.send({ isLeaving: true });
  }

  close(): void {
    if (this.state === "closed") return;
    if (this.state !== "leaving") this.#onUnusable();
    this.state = "closed";
    this.#timer.cancel();
    this.#onOpened();
    this.#stream.close();
    this.channel.close();
    const calls = [...this.#calls.values()];
    this.#calls.clear();
    for (const { call } of calls) call.end(outcomeOf(ERRORS.connectionLost));
  }

  /** Watch requests need no response, so the port's limit on unanswered requests does not bound them. */
  #admitsWatchRequest(keyspace: string, request: Uint8Array): boolean {
    if (this.#stream.queuedBytes < CONGESTION.fromBytes) this.#congestedBytes.clear();
    const bytes = (this.#congestedBytes.get(keyspace) ?? 0) + requestMemoryBytes(request);
    this.#congestedBytes.set(keyspace, bytes);
    return bytes <= CONGESTION.watchBytes;
  }

  #onMessage({ frames, isLeaving, isMark }: RelayFrames): void {
    this.lastReceivedAtMs = this.#clock.monotonicMs();
    // A mark is a flow-control ping. Its echo acknowledges all earlier bytes (in-flight-limiter.ts).
    if (isMark) this.#stream.send({ isMark });
    if (this.state === "opening") {
      this.state = "open";
      this.#timer.cancel();
      this.#onOpened();
    }
    if (isLeaving && this.state === "open") {
      this.state = "leaving";
      this.#onUnusable();
      // No call has ID 0, so this only closes the link if it is idle.
      this.#forget(0);
    }
    for (const frame of frames) this.#onFrame(frame);
  }

  #onFrame({ call: id, data, end, taken }: RelayFrame): void {
    const found = this.#calls.get(id);
    if (found === undefined) return;
    const { call, flow } = found;
    if (taken > 0 && flow.onWindowUpdate(taken)) call.hold(false);
    if (data !== null) {
      // Copy, because one small unread response would otherwise pin the whole message in memory.
      if (!call.write(Buffer.from(data))) flow.pause(true);
      flow.onData(data);
    }
    if (end === null) return;
    this.#forget(id);
    call.end(end);
  }

  #forget(id: number): void {
    this.#calls.get(id)?.flow.close();
    this.#calls.delete(id);
    if (this.state === "leaving" && this.#calls.size === 0) this.close();
  }
}

export class Links {
  readonly #host: Host;
  readonly #onDelay: OnDelay;
  readonly #links = new Map<number, Link>();
  readonly #failedAtMs = new Map<number, number>();
  #isClosed = false;

  constructor(host: Host, onDelay: OnDelay) {
    this.#onDelay = onDelay;
    this.#host = host;
  }

  /** The link to a store, opened on demand. Undefined while its address is unknown or during backoff. */
  to(storeId: number): Link | undefined {
    const known = this.#links.get(storeId);
    if (known !== undefined || this.#isClosed) return known;
    const { clock } = this.#host;
    const address = this.#host.stores().find((store) => store.storeId === storeId)?.address;
    if (
      address === undefined ||
      clock.monotonicMs() - (this.#failedAtMs.get(storeId) ?? -Infinity) < RECONNECT_DELAY_MS
    )
      return undefined;
    const link = new Link(this.#host, address, this.#onDelay, () => {
      this.#links.delete(storeId);
      this.#failedAtMs.set(storeId, clock.monotonicMs());
    });
    this.#links.set(storeId, link);
    return link;
  }

  /** Asks the other stores to end the watches that they serve through this one. */
  drain(): void {
    for (const link of this.#links.values()) link.drain();
  }

  close(): void {
    this.#isClosed = true;
    for (const link of [...this.#links.values()]) link.close();
  }
}
