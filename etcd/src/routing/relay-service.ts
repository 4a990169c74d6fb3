/**
 * Server side of the relay stream (see link.ts): serves etcd calls that another store forwards to this store's
 * replicas.
 */
import { RheaError, TransientMap, type RpcStream, type StreamListener } from "@rhea/common";
import type { QueueDelay, RelayFrame, RelayFrames, RelayFramesInit, RelayOpen } from "@rhea/proto";
import type { CallListener } from "../call.js";
import type { ReplicaCall } from "../replica-call.js";
import type { Host } from "../host.js";
import { ERRORS } from "../status.js";
import { FrameSender, FlowWindow } from "./flow-control.js";
import { InFlightLimiter } from "./in-flight-limiter.js";

interface Dependencies {
  readonly host: Host;
  readonly serve: (call: ReplicaCall) => CallListener;
  readonly onRenewalsDelayed: (keyspace: string) => void;
  readonly onClose: () => void;
}

export class RelayService implements StreamListener<RelayFrames> {
  readonly #stream: RpcStream<RelayFrames, RelayFramesInit>;
  readonly #deps: Dependencies;
  readonly #sender: FrameSender;
  /**
   * The open calls. Any listener callback may end its call synchronously, so membership is checked again after each.
   */
  readonly #calls = new TransientMap<number, { readonly flow: FlowWindow; listener?: CallListener }>();
  readonly #inFlightLimiter = new InFlightLimiter(() => {
    this.#sender.flush();
    this.#stream.send({ isMark: true });
  });
  /** Whether the peer's first message has named this cluster. No call is served before that. */
  #hasHandshake = false;

  constructor(stream: RpcStream<RelayFrames, RelayFramesInit>, deps: Dependencies) {
    this.#stream = stream;
    this.#deps = deps;
    this.#sender = new FrameSender(stream, deps.host.scheduler);
  }

  onMessage({ clusterId, frames, isMark, isLeaving, delayedRenewals }: RelayFrames): void {
    if (this.#hasHandshake) for (const keyspace of delayedRenewals) this.#deps.onRenewalsDelayed(keyspace);
    if (isLeaving) for (const { listener } of this.#calls.values()) listener?.onShutdown?.(ERRORS.stopped);
    if (isMark) this.#inFlightLimiter.onPingAck();
    if (this.#hasHandshake) for (const frame of frames) this.#onFrame(frame);
    else if (clusterId === this.#deps.host.clusterId) {
      this.#hasHandshake = true;
      this.#stream.send({ clusterId });
    } else this.#stream.close(new RheaError("CLUSTER_MISMATCH", `this store is not of cluster ${clusterId}`));
  }

  onClose(): void {
    const calls = [...this.#calls.values()];
    this.#calls.clear();
    for (const { listener } of calls) listener?.onCancel();
    this.#deps.onClose();
  }

  reportDelays(queueDelays: QueueDelay[]): void {
    if (this.#calls.size > 0) this.#sender.report({ queueDelays });
  }

  /** Asks the other store to send no new calls, and to close the stream after its last. */
  drain(): void {
    this.#stream.send({ isLeaving: true });
  }

  #onFrame({ call: id, open, data, end, taken }: RelayFrame): void {
    if (open !== null && !this.#calls.has(id)) this.#open(id, open);
    const call = this.#calls.get(id);
    if (call === undefined) return;
    if (taken > 0 && call.flow.onWindowUpdate(taken)) call.listener?.onDrain();
    if (data !== null && this.#calls.has(id)) {
      call.listener?.onMessage(Buffer.from(data));
      if (this.#calls.has(id)) call.flow.onData(data);
    }
    if (end !== null && this.#calls.delete(id)) call.listener?.onCancel();
  }

  #open(id: number, { keyspace, path, caller, requiresLeader, timeoutMs }: RelayOpen): void {
    const flow = new FlowWindow(id, this.#sender);
    const call: { readonly flow: FlowWindow; listener?: CallListener } = { flow };
    this.#calls.set(id, call);
    const onCapacity = () => this.#calls.get(id)?.listener?.onDrain();
    call.listener = this.#deps.serve({
      keyspace,
      path,
      caller,
      requiresLeader,
      deadlineMs: timeoutMs === 0 ? Infinity : this.#deps.host.clock.monotonicMs() + timeoutMs,
      isRelayed: true,
      mayWrite: () => this.#inFlightLimiter.admits(keyspace, onCapacity),
      write: (bytes) => {
        const hasCapacity = flow.send(bytes);
        this.#inFlightLimiter.onSent(keyspace, bytes.length);
        return hasCapacity;
      },
      hold: (isHeld) => flow.pause(isHeld),
      end: (outcome) => {
        if (this.#calls.delete(id)) this.#sender.frameFor(id).end = outcome;
      },
    });
  }
}
