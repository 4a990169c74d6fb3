/**
 * Controls a program in `driver/`, which calls one client. Each line of its input is a command. Each line of its output
 * is a command's `event`, or its final `result` or `error`. Keys and values have one character per byte.
 */
import { spawn } from "node:child_process";
import { createInterface } from "node:readline";
import type { Readable, Writable } from "node:stream";
import { until } from "../harness/process.js";

export const WAIT_MS = 120_000;

/** `kind` names the sentinel error or the exception class. */
export interface Failure {
  readonly kind:
    | "unknown"
    | "unavailable"
    | "condition"
    | "compacted"
    | "history"
    | "policy"
    | "held"
    | "lost"
    | "cancelled"
    | "closed"
    | "other";
  readonly code?: string;
  readonly failedCheck?: number;
  readonly message: string;
}

export interface Entry {
  readonly key: string;
  readonly value: string;
  readonly version: string;
  readonly hasTtl: boolean;
}

/** The first event of a watch has no changes. */
export interface WatchEvent {
  readonly entries?: Entry[];
  readonly changes: { kind: string; key: string; value: string; previous: string }[];
  readonly position: string;
}

interface Message {
  readonly id: number;
  readonly event?: unknown;
  readonly result?: unknown;
  readonly error?: Failure;
}

/** A command that runs until it fails or is cancelled. */
export interface Task<Event> {
  readonly events: Event[];
  /** Resolves with the event at this index, and rejects if the command ends before. */
  event(index: number): Promise<Event>;
  readonly ended: Promise<Failure | undefined>;
  cancel(): Promise<Failure | undefined>;
}

/** A driver's process, or what stands for one. */
interface Program {
  readonly stdin: Writable;
  readonly stdout: Readable;
  readonly stderr: Readable;
  kill(signal: NodeJS.Signals): unknown;
  on(event: "close", listener: () => void): unknown;
}

export class Driver {
  readonly #child: Program;
  readonly #listeners = new Map<number, (message: Message) => void>();
  #nextId = 1;
  #errors = "";

  /** Starts a command with these further variables, or takes a program that runs. */
  constructor(program: readonly string[] | Program, env: NodeJS.ProcessEnv = {}) {
    this.#child =
      "stdin" in program ? program : spawn(program[0] ?? "", program.slice(1), { env: { ...process.env, ...env } });
    this.#child.stdin.on("error", () => undefined); // "close" reports it
    this.#child.stderr.on("data", (chunk: Buffer) => (this.#errors += String(chunk)));
    const lines = createInterface(this.#child.stdout).on("error", () => undefined);
    lines.on("line", (line) => {
      const message = JSON.parse(line) as Message;
      this.#listeners.get(message.id)?.(message);
    });
    this.#child.on("close", () => {
      const error = { kind: "other", message: `the driver has ended: ${this.#errors}` } as const;
      for (const [id, listener] of this.#listeners) listener({ id, error });
    });
  }

  /** What the program has logged. */
  get errors(): string {
    return this.#errors;
  }

  #send(op: string, fields: object, events: unknown[] = []): Promise<Message> {
    const id = this.#nextId++;
    this.#child.stdin.write(`${JSON.stringify({ id, op, ...fields })}\n`);
    return new Promise((resolve) => {
      this.#listeners.set(id, (message) => {
        if ("event" in message) events.push(message.event);
        else if (this.#listeners.delete(id)) resolve(message);
      });
    });
  }

  /** Rejects with an error that has the fields of a {@link Failure}. */
  async call<Result = unknown>(op: string, fields: object = {}): Promise<Result> {
    const { result, error } = await this.#send(op, fields);
    if (error !== undefined) throw Object.assign(new Error(), error);
    return result as Result;
  }

  /** Only one task may run at a time, because a blocking client can be interrupted only on the main thread. */
  start<Event>(op: string, fields: object): Task<Event> {
    const [target, events] = [this.#nextId, [] as Event[]];
    let end: Message | undefined;
    const ended = this.#send(op, { ...fields, isCancellable: true }, events).then((message) => (end = message).error);
    return {
      events,
      ended,
      async event(index) {
        await until(`${op} has event ${index}`, async () => events.length > index || end !== undefined, WAIT_MS);
        if (events.length <= index) throw new Error(`${op} ended: ${JSON.stringify(end)}`);
        return events[index] as Event;
      },
      cancel: () => this.call("cancel", { target }).then(() => ended),
    };
  }

  signal(signal: NodeJS.Signals): void {
    this.#child.kill(signal);
  }
}
