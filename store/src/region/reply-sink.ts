/** Where the outcome of an operation goes: a client's stream, or a promise of the process's own. */
import type { RheaError } from "@rhea/common";
import type { Command, ProcedureCode, Read, ReadResultInit } from "@rhea/proto";
import type { Wave } from "./waves.js";
import type { Epoch } from "../format/descriptor.js";

/** Takes outcomes; exactly one call per operation. `id` is the caller's own. */
export interface ReplySink {
  /** `result`: an encoded CommandResult. */
  readonly command: (id: number, result: Uint8Array) => void;
  readonly read: (id: number, result: ReadResultInit) => void;
  readonly error: (id: number, error: RheaError) => void;
  /** Before the outcome: the operation has read so many bytes of values, however short its answer is. */
  onValuesRead?(bytes: number): void;
  /** Before the outcome: its reads or deletions have just taken so long, which their sizes do not show. */
  onSlowWork?(ms: number): void;
  /** Serves a read when there is time and room for its answer; never, if nobody waits for it any more. Absent: it is served at once. */
  whenReady?(read: ReadyRead): void;
  /**
   * In place of an outcome: sets a read aside, so that it counts as no work while it waits, but as `bytes` of memory. `onGone` is called if nobody
   * waits for it any more. Throws SERVER_BUSY. Absent: reads cannot wait.
   */
  park?(id: number, bytes: number, onGone: () => void): ParkedRead;
}

/** A read that was set aside. One of the two is called, once. */
export interface ParkedRead {
  /** For an answer that is short and shows no data. */
  readonly answer: (result: ReadResultInit) => void;
  /** Makes it work again, as `read`: returns where to answer. Undefined: its caller is gone, or may not read that any more and has been told. */
  readonly resume: (read: Read) => ReplySink | undefined;
}

/** A read on its way to an answer. */
export interface PendingRead {
  readonly id: number;
  readonly sink: ReplySink;
  readonly read: Read;
  readonly epoch: Epoch | undefined;
  /** Monotonic. It is not served later than this. */
  readonly deadlineMs?: number;
  /** Once it has waited for time to pass through the log: the region time at its first attempt. */
  readonly askedAt?: number;
}

/** Passes outcomes on to `sink`, and calls `then` after each. */
export function afterEachAnswer(sink: ReplySink, then: () => void): ReplySink {
  return {
    command: (id, result) => {
      sink.command(id, result);
      then();
    },
    read: (id, result) => {
      sink.read(id, result);
      then();
    },
    error: (id, error) => {
      sink.error(id, error);
      then();
    },
  };
}

/** A read that has waited for all it had to. It is checked when it is served, however late that is. */
export interface ReadyRead {
  /** A scan or multi-get: it may go on over several turns, and holds its rows meanwhile. */
  readonly mayTakeLong: boolean;
  /** Answers it: at once, or when the promise resolves. */
  serve(): Promise<void> | undefined;
}

/** A command on its way through the log. */
export interface PendingCommand {
  readonly id: number;
  readonly sink: ReplySink;
  readonly command: Command;
  /** The command as it came: reused for log, peers and apply. */
  readonly bytes: Uint8Array;
  /** Who sent it; 0: an administrator, absent: the store itself. */
  readonly user?: number;
}

/** What travels in memory with an entry that was proposed here: the leader decodes nothing twice. */
export class ProposedEntry {
  readonly stamp: number;
  /** What the commands were checked for. */
  readonly epoch: Epoch;
  /** By which the entry is judged. */
  readonly featureLevel: number;
  readonly pending: readonly PendingCommand[];
  readonly wave: Wave;
  /** So many of the commands, from the first, have their answer. */
  answered = 0;
  /** The code that the entry carries. */
  procedures: readonly ProcedureCode[] = [];

  constructor(stamp: number, epoch: Epoch, featureLevel: number, pending: readonly PendingCommand[], wave: Wave) {
    this.wave = wave;
    this.stamp = stamp;
    this.epoch = epoch;
    this.featureLevel = featureLevel;
    this.pending = pending;
  }

  /** Answers what has no answer yet. */
  fail(error: RheaError): void {
    const open = this.pending.slice(this.answered);
    this.answered = this.pending.length;
    for (const { id, sink } of open) sink.error(id, error);
  }
}
