/**
 * Checks the versions of keys against the calls that wrote them, and reads as of a time against the versions. It
 * assumes nothing about clocks: calls are ordered by a counter, and times are compared only with each other. Pure.
 */

/** A call that writes its keys atomically. */
export interface RecordedWrite {
  /** Each put has a value that no other has. Undefined deletes the key. */
  readonly values: ReadonlyMap<string, string | undefined>;
  readonly hasTtl: boolean;
  /** A value of another key that its transaction has read. */
  read?: { readonly key: string; readonly value: string };
  readonly invokedAt: number;
  /** Infinity: it may or may not have taken effect. */
  completedAt: number;
}

/** What a read as of a time has returned. */
export interface PastRead {
  readonly atMs: number;
  readonly values: ReadonlyMap<string, string>;
}

export interface Version {
  readonly change: "put" | "delete" | "expire";
  readonly value: string | undefined;
  /** Undefined if it was not recorded. */
  readonly timeMs: number | undefined;
}

/** The versions of each key, oldest first. None may have been trimmed. */
export type Histories = ReadonlyMap<string, readonly Version[]>;

/** Returns the anomalies. */
export function checkKeyHistory(
  writes: readonly RecordedWrite[],
  reads: readonly PastRead[],
  histories: Histories,
): string[] {
  const byKey = new Map<string, RecordedWrite[]>(histories.keys().map((key) => [key, []]));
  for (const write of writes) for (const key of write.values.keys()) byKey.getOrInsert(key, []).push(write);
  return [
    ...byKey.entries().flatMap(([key, own]) => anomaliesOfKey(key, own, histories.get(key) ?? [])),
    ...writes.values().flatMap((write) => anomaliesOfTransaction(write, histories)),
    ...reads.values().flatMap((read) => anomaliesOfRead(read, histories)),
  ];
}

/** Each acknowledged write is one version, in the order of the calls. */
function* anomaliesOfKey(key: string, writes: readonly RecordedWrite[], versions: readonly Version[]) {
  const [deletes, puts] = [true, false].map((isDelete) =>
    writes.filter(({ values }) => (values.get(key) === undefined) === isDelete),
  ) as [RecordedWrite[], RecordedWrite[]];
  const sources = versions.map(({ value }) => puts.find(({ values }) => values.get(key) === value));
  for (const put of puts) {
    const count = sources.filter((source) => source === put).length;
    if (count > 1 || (count === 0 && put.completedAt < Infinity))
      yield `${key}: the put of ${put.values.get(key)} has ${count} versions`;
  }
  const times = versions.flatMap(({ timeMs }) => timeMs ?? []);
  if (times.some((timeMs, at) => timeMs < (times[at - 1] ?? 0))) yield `${key}: its times fall: ${times.join()}`;
  for (const [at, { change, value, timeMs }] of versions.entries()) {
    const [before, source] = [sources[at - 1], sources[at]];
    if (change === "expire" && before?.hasTtl !== true) yield `${key}: version ${at} ends a TTL that nobody gave`;
    const isDeleted = deletes.some(({ completedAt }) => completedAt > (before?.invokedAt ?? Infinity));
    if (change === "delete" && !isDeleted && timeMs !== undefined) yield `${key}: nobody deleted version ${at - 1}`;
    if (change !== "put") continue;
    if (source === undefined) yield `${key}: nobody put ${value}`;
    else if (sources.slice(at).some((later) => later !== undefined && later.completedAt < source.invokedAt))
      yield `${key}: ${value} is listed before an earlier put`;
    const nextAt = at + 1 === versions.length ? Infinity : (sources[at + 1]?.invokedAt ?? 0);
    if (deletes.some(({ invokedAt, completedAt }) => invokedAt > (source?.completedAt ?? 0) && completedAt < nextAt))
      yield `${key}: the deletion of ${value} has no version`;
  }
}

/** A transaction has one time, at which the value that it has read was current. */
function* anomaliesOfTransaction({ values, read }: RecordedWrite, histories: Histories) {
  const puts = [...values].filter(([, value]) => value !== undefined);
  const found = puts.flatMap(([key, value]) => histories.get(key)?.find((each) => each.value === value) ?? []);
  const name = `the transaction of ${puts[0]?.[1]}`;
  if (found.length > 0 && found.length < puts.length) yield `${name} has ${found.length} of ${puts.length} versions`;
  const times = [...new Set(found.flatMap(({ timeMs }) => timeMs ?? []))];
  if (times.length > 1) yield `${name} has the times ${times.join()}`;
  const [timeMs] = times;
  if (read === undefined || timeMs === undefined) return;
  const versions = histories.get(read.key) ?? [];
  const at = versions.findIndex(({ value }) => value === read.value);
  // An expiry is dated at its deadline, although the value may outlast that.
  const next = versions[at + 1]?.change === "expire" ? undefined : versions[at + 1];
  if (at < 0 || (versions[at]?.timeMs ?? 0) > timeMs || (next?.timeMs ?? Infinity) < timeMs)
    yield `${name} has read ${read.value}, which ${read.key} did not have at ${timeMs}`;
}

/** A read shows the versions that were current at its time, so later writes and readings never contradict it. */
function* anomaliesOfRead({ atMs, values }: PastRead, histories: Histories) {
  for (const key of new Set([...values.keys(), ...histories.keys()])) {
    const versions = histories.get(key) ?? [];
    const at = versions.findLastIndex(({ timeMs = Infinity }) => timeMs <= atMs);
    // The versions without a time that follow may have come before the read's time, too.
    const end = versions.findIndex(({ timeMs }, index) => index > at && timeMs !== undefined);
    const possible = [versions[at], ...versions.slice(at + 1, end < 0 ? undefined : end)].map((each) => each?.value);
    if (!possible.includes(values.get(key)))
      yield `${key} was read as ${values.get(key)} as of ${atMs}, but its versions say ${possible.join(" or ")}`;
  }
}
