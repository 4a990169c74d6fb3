/**
 * An etcd that copies all keys for each revision. It shares no code with a keyspace, and takes the form of a request
 * for granted.
 */
import type { Compare, Event, RequestOp, ResponseOp } from "@rhea/proto/etcd";
import { plain, type Answer, type Ask, type Plain, type Request } from "./api.js";

interface Kv {
  readonly key: string;
  readonly value: string;
  readonly createRevision: number;
  readonly modRevision: number;
  readonly version: number;
  readonly lease: bigint;
}
type Keys = ReadonlyMap<string, Kv>;
type Named = Pick<Request<"Range">, "key" | "rangeEnd">;

const COMPACTED = "11 etcdserver: mvcc: required revision has been compacted";
const FUTURE = "11 etcdserver: mvcc: required revision is a future revision";
const NO_LEASE = "5 etcdserver: requested lease not found";
const NO_KEY = "3 etcdserver: key not found";
const ABSENT: Kv = { key: "", value: "", createRevision: 0, modRevision: 0, version: 0, lease: 0n };

class Refusal extends Error {}

const order = <T>(a: T, b: T): number => (a < b ? -1 : a > b ? 1 : 0);
const isNamed = ({ key = "", rangeEnd = "" }: Named, one: string): boolean =>
  rangeEnd === "" ? one === key : one >= key && (rangeEnd === "\0" || one < rangeEnd);
const within = (keys: Keys, named: Named): Kv[] =>
  [...keys.values()].filter(({ key }) => isNamed(named, key)).sort((a, b) => order(a.key, b.key));

function holds(keys: Keys, compare: Plain<Compare>): boolean {
  const field =
    (["version", "createRevision", "modRevision", "value", "lease"] as const)[compare.target ?? 0] ?? "value";
  const found = within(keys, compare);
  if (found.length === 0 && field === "value") return false;
  return (found.length === 0 ? [ABSENT] : found).every((kv) => {
    const sign = order(kv[field], compare[field] ?? ABSENT[field]);
    return [sign === 0, sign > 0, sign < 0, sign !== 0][compare.result ?? 0];
  });
}

export class Reference {
  /** By revision. */
  readonly #past: Keys[] = [new Map(), new Map()];
  readonly #events: Plain<Event>[] = [];
  readonly #leases = new Set<bigint>();
  #compacted = 0;
  /** Of the call under way. */
  #draft: { readonly keys: Map<string, Kv>; readonly events: Plain<Event>[] } = { keys: new Map(), events: [] };

  get revision(): number {
    return this.#past.length - 1;
  }

  get #before(): Keys {
    return this.#past[this.revision] ?? new Map();
  }

  get #header(): { revision: number } {
    return { revision: this.revision + Math.sign(this.#draft.events.length) };
  }

  answer(ask: Ask): unknown {
    const { keys, events } = (this.#draft = { keys: new Map(this.#before), events: [] as Plain<Event>[] });
    try {
      const response = plain({ ...this.#serve(ask), header: this.#header });
      if (events.length > 0) this.#past.push(keys);
      this.#events.push(...events);
      return response;
    } catch (error) {
      if (error instanceof Refusal) return { error: error.message };
      throw error;
    }
  }

  /** All that a watcher is due. */
  eventsFor(watch: NonNullable<Request<"Watch">["createRequest"]>): Plain<Event>[] {
    return this.#events
      .filter(({ kv }) => isNamed(watch, kv?.key ?? "") && (kv?.modRevision ?? 0) >= (watch.startRevision ?? 0))
      .filter(({ type = 0 }) => watch.filters?.includes(type) !== true)
      .map((event) => plain(watch.prevKv === true ? event : { ...event, prevKv: undefined }) as Plain<Event>);
  }

  #serve([name, request]: Ask): object {
    if (name === "Range") return this.#range(request);
    if (name === "Put") return this.#put(request, [NO_LEASE, NO_KEY]);
    if (name === "DeleteRange") return this.#delete(request);
    if (name === "Txn") return this.#transact(request);
    if (name === "Compact") {
      const { revision = 0 } = request;
      if (revision <= this.#compacted) throw new Refusal(COMPACTED);
      if (revision > this.revision) throw new Refusal(FUTURE);
      this.#compacted = revision;
    } else if (name === "LeaseGrant") {
      if (this.#leases.has(request.id ?? 0n)) throw new Refusal("9 etcdserver: lease already exists");
      this.#leases.add(request.id ?? 0n);
      return request;
    } else if (name === "LeaseRevoke") {
      if (!this.#leases.delete(request.id ?? 0n)) throw new Refusal(NO_LEASE);
      for (const { key, lease } of within(this.#before, { rangeEnd: "\0" }))
        if (lease === request.id) this.#delete({ key });
    } else throw new RangeError(`the reference does not know ${name}`);
    return {};
  }

  #range(request: Request<"Range">): Answer<"Range"> {
    const { revision = 0, limit = 0, sortOrder = 0, sortTarget = 0 } = request;
    if (revision > this.revision) throw new Refusal(FUTURE);
    if (revision > 0 && revision < this.#compacted) throw new Refusal(COMPACTED);
    const all = within((revision > 0 ? this.#past[revision] : undefined) ?? this.#draft.keys, request);
    const { minModRevision, maxModRevision, minCreateRevision, maxCreateRevision } = request;
    const isFiltered = (minModRevision ?? maxModRevision ?? minCreateRevision ?? maxCreateRevision) !== undefined;
    const field = (["key", "version", "createRevision", "modRevision", "value"] as const)[sortTarget] ?? "key";
    const found = (request.countOnly === true ? [] : all)
      .slice(0, limit > 0 && sortOrder === 0 && !isFiltered ? limit + 1 : Infinity)
      .filter(({ modRevision: at }) => at >= (minModRevision ?? 0) && at <= (maxModRevision ?? Infinity))
      .filter(({ createRevision: at }) => at >= (minCreateRevision ?? 0) && at <= (maxCreateRevision ?? Infinity))
      .sort((a, b) => (sortOrder === 2 ? -1 : 1) * order(a[field], b[field]));
    const kvs = found
      .slice(0, limit > 0 ? limit : Infinity)
      .map((kv) => (request.keysOnly === true ? { ...kv, value: "" } : kv));
    return { header: this.#header, kvs, more: kvs.length < found.length, count: all.length };
  }

  /** `checks`: in the order in which etcd makes them, which differs inside a transaction. */
  #put(request: Request<"Put">, checks: readonly string[]): Answer<"Put"> {
    const { key = "", ignoreValue = false, ignoreLease = false } = request;
    let { value = "", lease = 0n } = request;
    const fails = {
      [NO_LEASE]: lease !== 0n && !this.#leases.has(lease),
      [NO_KEY]: (ignoreValue || ignoreLease) && !this.#before.has(key),
    };
    for (const check of checks) if (fails[check as keyof typeof fails]) throw new Refusal(check);
    const old = this.#draft.keys.get(key);
    if (ignoreValue) value = old?.value ?? "";
    if (ignoreLease) lease = old?.lease ?? 0n;
    const modRevision = this.revision + 1;
    const kv = {
      key,
      value,
      lease,
      modRevision,
      createRevision: old?.createRevision ?? modRevision,
      version: (old?.version ?? 0) + 1,
    };
    this.#draft.keys.set(key, kv);
    this.#draft.events.push({ kv, prevKv: old && this.#before.get(key) });
    return { header: this.#header, prevKv: request.prevKv === true ? old : undefined };
  }

  #delete(request: Request<"DeleteRange">): Answer<"DeleteRange"> {
    const gone = within(this.#draft.keys, request);
    for (const { key } of gone) {
      this.#draft.keys.delete(key);
      this.#draft.events.push({ type: 1, kv: { key, modRevision: this.revision + 1 }, prevKv: this.#before.get(key) });
    }
    return { header: this.#header, deleted: gone.length, prevKvs: request.prevKv === true ? gone : [] };
  }

  #transact({ compare = [], success = [], failure = [] }: Request<"Txn">): Answer<"Txn"> {
    const succeeded = compare.every((one) => holds(this.#before, one));
    const run = ({
      requestRange,
      requestPut,
      requestDeleteRange,
      requestTxn = {},
    }: Plain<RequestOp>): Plain<ResponseOp> => {
      if (requestRange !== undefined) return { responseRange: this.#range(requestRange) };
      if (requestPut !== undefined) return { responsePut: this.#put(requestPut, [NO_KEY, NO_LEASE]) };
      if (requestDeleteRange !== undefined) return { responseDeleteRange: this.#delete(requestDeleteRange) };
      return { responseTxn: this.#transact(requestTxn) };
    };
    return { header: {}, succeeded, responses: (succeeded ? success : failure).map(run) };
  }
}
