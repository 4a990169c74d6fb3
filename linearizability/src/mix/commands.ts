/**
 * The random workload's commands on values and sequences. Each pairs a client call with the per-key operations that the
 * linearizability check sees.
 */
import {
  comparisonOf,
  runRegisterOp,
  type ReadOptions,
  type RegisterOp,
  type RegisterResult,
} from "../models/register.js";
import type { SequenceOp } from "../models/sequence.js";
import type { Entry, MixClient, Range } from "./client.js";

/** The random arguments of one call. */
export interface RandomArgs {
  /** The first of `keys`. */
  readonly key: string;
  /**
   * One to three adjacent keys in ascending order. No other key lies between them, so a call on their range can be
   * recorded as one operation for each.
   */
  readonly keys: readonly string[];
  readonly reading: ReadOptions;
  readonly ttlMs: number | undefined;
  /** Gives a value that was never used. */
  readonly fresh: () => string;
  /** What a key probably holds, so that a fair share of comparisons succeed. */
  readonly guess: (key: string) => string | null;
  readonly chance: (ratio: number) => boolean;
}

/** One call, as one operation for each key. */
export interface Call<Op, Result> {
  readonly ops: readonly Op[];
  /**
   * Gives a result for each operation, or none if the call changed nothing and its response says nothing about any one
   * key.
   */
  run(client: MixClient): Promise<readonly Result[]>;
}

type ValueCall = Call<RegisterOp, RegisterResult>;

export function callOf(op: RegisterOp, reading?: ReadOptions): ValueCall {
  return { ops: [op], run: async (client) => [await runRegisterOp(client, op, reading)] };
}

const read = (kind: "get" | "contains" | "ttl") => (args: RandomArgs) => callOf({ kind, key: args.key }, args.reading);

const write =
  (kind: "put" | "putIfAbsent" | "getAndPut" | "merge") =>
  ({ key, fresh, ttlMs }: RandomArgs) =>
    callOf({ kind, key, value: fresh(), ttlMs });

function comparison({ guess, fresh, chance, ttlMs }: RandomArgs, key: string) {
  return { kind: "cas", key, expected: guess(key), value: chance(0.25) ? null : fresh(), ttlMs } as const;
}

function rangeOf({ key, keys, reading }: RandomArgs): Range {
  return { start: key, end: `${keys.at(-1) ?? key}\0`, ...reading };
}

function scanning(args: RandomArgs, scan: (client: MixClient, range: Range) => Promise<readonly Entry[]>): ValueCall {
  return {
    ops: args.keys.map((key) => ({ kind: "get", key })),
    async run(client) {
      const entries = await scan(client, rangeOf(args));
      return args.keys.map((key) => entries.find((entry) => entry.key.toString() === key)?.value.toString() ?? null);
    },
  };
}

function writing(ops: readonly RegisterOp[], run: (client: MixClient) => Promise<void>): ValueCall {
  return { ops, run: (client) => run(client).then(() => ops.map(() => null)) };
}

const deletions = ({ keys }: RandomArgs) => keys.map((key) => ({ kind: "delete", key }) as const);

/** The module that `execute` needs in the stores. */
export const MIX_PROCEDURE = `
  export const name = "swap", version = 1;
  export function run([key], args) {
    const [before, { value, ttlMs }] = [key.get(), JSON.parse(args)];
    key.put(value, { ttlMs: ttlMs === null ? Infinity : ttlMs }); // JSON has no Infinity
    return before;
  }`;

/** By the name of the client's call. */
export const VALUE_COMMANDS = {
  get: read("get"),
  containsKey: read("contains"),
  ttl: read("ttl"),
  multiGet: ({ keys, reading }) => ({
    ops: keys.map((key) => ({ kind: "get", key })),
    run: async (client) => (await client.multiGet(keys, reading)).map((value) => value?.toString() ?? null),
  }),
  scan: (args) => scanning(args, (client, range) => client.scan(range)),
  // With a limit, regions are read sequentially. This limit excludes no key.
  reverseScan: (args) => scanning(args, (client, range) => client.reverseScan({ ...range, limit: args.keys.length })),
  iterator: (args) =>
    scanning(args, async (client, range) => {
      return await Array.fromAsync(client.iterator({ ...range, bufSize: 1 }));
    }),
  put: write("put"),
  putKeepingTtl: ({ key, fresh }) => callOf({ kind: "put", key, value: fresh(), keepTtl: true }),
  putIfAbsent: write("putIfAbsent"),
  getAndPut: write("getAndPut"),
  merge: write("merge"),
  execute({ key, fresh, ttlMs }) {
    const op = { kind: "getAndPut", key, value: fresh(), ttlMs } as const;
    const call = { name: "swap", version: 1, keys: [key], args: JSON.stringify(op) };
    return { ops: [op], run: async (client) => [(await client.execute(call)) ?? null] };
  },
  // An invocation changes no key, so the check sees only the read that follows it.
  invoke({ key, fresh }) {
    const [call, read] = [{ name: "mix", key, args: fresh() }, callOf({ kind: "get", key })];
    return { ops: read.ops, run: (client) => client.invoke(call).then(() => read.run(client)) };
  },
  compareAndPut: (args) => callOf(comparison(args, args.key)),
  delete: ({ key }) => callOf({ kind: "delete", key }),
  putAll({ keys, fresh, ttlMs }) {
    const ops = keys.map((key) => ({ kind: "put", key, value: fresh(), ttlMs }) as const);
    return writing(ops, (client) => client.putAll(ops, { ttlMs }));
  },
  compareAndPutAll(args) {
    const ops = args.keys.map((key) => comparison(args, key));
    const entries = ops.map(({ key, expected, value }) => comparisonOf(key, expected ?? undefined, value ?? undefined));
    return {
      ops,
      async run(client) {
        const isApplied = await client.compareAndPutAll(entries, { ttlMs: args.ttlMs });
        // A failed comparison of several keys does not reveal which of them differed.
        return isApplied || ops.length === 1 ? ops.map(() => isApplied) : [];
      },
    };
  },
  deleteAll: (args) => writing(deletions(args), (client) => client.deleteAll(args.keys)),
  deleteRange(args) {
    const { start, end } = rangeOf(args);
    return writing(deletions(args), (client) => client.deleteRange(start, end));
  },
} satisfies Record<string, (args: RandomArgs) => ValueCall>;

/** By the name of the client's call. */
export const SEQUENCE_COMMANDS = {
  getSequence({ key, keys: { length: step } }) {
    return { ops: [{ kind: "next", key, step }], run: async (client) => [(await client.getSequence(key, step)).start] };
  },
  getLatestSequence: ({ key, reading }) => ({
    ops: [{ kind: "latest", key }],
    run: async (client) => [await client.getLatestSequence(key, reading)],
  }),
  resetSequence: ({ key }) => ({
    ops: [{ kind: "reset", key }],
    run: (client) => client.resetSequence(key).then(() => [0]),
  }),
} satisfies Record<string, (args: RandomArgs) => Call<SequenceOp, number>>;
