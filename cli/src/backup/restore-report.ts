/** The plan and the result of `restore`, as text and as records. */
import type { KeyChanges, KeyCounts, KeyspaceStep, RestorePlan, RestorePreview, RestoreScope } from "@rhea/backup";
import { bytesText, durationText, fromLatin1, keyText } from "@rhea/common";

const timeText = (ms: number): string => new Date(ms).toISOString();
const count = (value: number): string => value.toLocaleString("en-US");

export function scopeText(scope: RestoreScope): string {
  if (scope.kind === "cluster") return "the whole cluster";
  if (scope.kind === "key") return `key "${keyText(fromLatin1(scope.key))}"`;
  if (scope.from + scope.to === "") return "all native keys";
  const name = (text: string): string => (scope.kind === "prefix" ? `"${keyText(fromLatin1(text))}"` : text);
  return `${scope.kind} ${name(scope.from)}${scope.to === scope.from ? "" : ` as ${name(scope.to)}`}`;
}

export function countsText({ added, changed, deleted, unchanged, kept }: KeyCounts): string {
  const text = `${count(added)} added, ${count(changed)} changed, ${count(deleted)} deleted, ${count(unchanged)} unchanged`;
  return kept === 0 ? text : `${text}, ${count(kept)} later writes kept`;
}

const keyTexts = (keys: readonly string[]): string[] => keys.map((key) => keyText(fromLatin1(key)));

function changeLines({ keys, examples }: KeyChanges): string[] {
  const lines = (outcome: keyof KeyChanges["examples"], sign: string): string[] => {
    const shown = keyTexts(examples[outcome]).map((key) => `${sign} ${key}`);
    const more = keys[outcome] - shown.length;
    return more > 0 ? [...shown, `  and ${count(more)} more`] : shown;
  };
  return [countsText(keys), ...lines("added", "+"), ...lines("changed", "~"), ...lines("deleted", "-")];
}

function changesRecord(changes: KeyChanges | undefined): KeyChanges | undefined {
  if (changes === undefined) return undefined;
  const { added, changed, deleted } = changes.examples;
  return { ...changes, examples: { added: keyTexts(added), changed: keyTexts(changed), deleted: keyTexts(deleted) } };
}

function keyLines({ source }: RestorePlan, preview: RestorePreview | undefined): string[] {
  return preview === undefined ? [`up to ${bytesText(source.chosen.valueBytes)}`] : changeLines(preview.native);
}

function keyspaceLines(step: KeyspaceStep, changes: KeyChanges | undefined): string[] {
  return [keyspaceLine(step), ...(changes === undefined ? [] : changeLines(changes).map((line) => `  ${line}`))];
}

function keyspaceLine({ name, action, live, load }: KeyspaceStep): string {
  const head = `${action} ${name}${live === undefined ? "" : ` (now ${count(live.keys)} keys)`}`;
  if (load === undefined) return head;
  const { keyCount, leases, auth } = load.contents;
  const authSummary = `${load.keepsAuth ? "keeps its " : ""}${auth.users.length} users, auth ${auth.isEnabled ? "on" : "off"}`;
  return `${head}: ${count(keyCount)} keys, ${count(leases.length)} leases, ${authSummary}, revision ${load.revision}`;
}

function marginsLine({ request, margins, hasLiveCounters }: RestorePlan): string {
  const [revisions, sequences] = [count(margins.revisions), count(margins.sequences)];
  if (request.scope.kind === "keyspace") return `revisions +${revisions}`;
  if (hasLiveCounters) return `live counters stay; sequences that are behind the backup +${sequences}`;
  return `fencing tokens and revisions +${revisions}, sequences +${sequences}, timestamps +1 min`;
}

function settingsOf({ config }: RestorePlan) {
  const { users, revocations: _revocations, ...settings } = config;
  return { settings, users: (users?.list ?? []).map(({ name }) => name ?? "") };
}

/** The oldest point that any users or roles come from. */
function authTime({ source, keyspaces }: RestorePlan): string {
  return timeText(Math.min(source.newest.point.timeMs, ...keyspaces.map(({ load }) => load?.authTimeMs ?? Infinity)));
}

/** Names the point, because a running agent has archived the incomplete state as the newest. */
export function rerunAdvice({ request, source }: RestorePlan): string {
  const flag = { cluster: "", key: "", prefix: " --if-absent", keyspace: " --replace" }[request.scope.kind];
  return `run it again with --id ${source.chosen.point.id}${request.onConflict === "refuse" ? flag : ""}`;
}

function effectLines(plan: RestorePlan): string[] {
  const { request, target } = plan;
  const isLosingWrites = (target.conflict ?? target.unfinished) !== undefined && request.onConflict === "replace";
  const { kind } = request.scope;
  const what = kind === "key" ? "the key exists" : `the ${kind} has data`;
  return [
    ...(target.unfinished === undefined ? [] : [`a restore of ${target.unfinished} is unfinished`]),
    ...(isLosingWrites ? [`${what}: everything written to it after this point is LOST`] : []),
    ...(request.scope.kind === "cluster" ? ["the cluster refuses clients until the restore has finished"] : []),
    ...(request.scope.kind === "key" ? [] : [`if it is interrupted, ${rerunAdvice(plan)}`]),
  ];
}

export function planText(plan: RestorePlan, preview: RestorePreview | undefined, nowMs: number): string {
  const { request, source, target, keyspaces } = plan;
  const { id, timeMs, clusterId } = source.chosen.point;
  const { settings, users } = settingsOf(plan);
  const hasKeys = request.scope.kind !== "keyspace";
  const hasCounters = request.scope.kind !== "key";
  const hasAuth = plan.hasArchivedUsers === true || keyspaces.some(({ load }) => load?.authTimeMs !== undefined);
  const sections: Record<string, readonly string[]> = {
    Restore: [`${scopeText(request.scope)}, into cluster ${target.info.clusterId}`],
    Point: [`${timeText(timeMs)} (${durationText(Math.max(0, nowMs - timeMs))} ago) of cluster ${clusterId}`, id],
    Keys: hasKeys ? keyLines(plan, preview) : [],
    Sequences: hasKeys && hasCounters ? [count(plan.sequenceCount)] : [],
    Keyspaces: keyspaces.flatMap((step) => keyspaceLines(step, preview?.keyspaces.get(step.name))),
    Settings: Object.entries(settings).map(([name, value]) => `${name}=${String(value)}`),
    Users: users.length > 0 ? [users.join(", ")] : [],
    Auth: hasAuth ? [`as of ${authTime(plan)}: repeat any later revocation`] : [],
    Margins: hasCounters ? [marginsLine(plan)] : [],
    Note: effectLines(plan),
  };
  return Object.entries(sections)
    .flatMap(([title, lines]) => lines.map((line, index) => `${(index === 0 ? `${title}:` : "").padEnd(11)}${line}\n`))
    .join("");
}

/** With a preview, `keys` and `examples` are those of the chosen keyspace, or else of the keys outside keyspaces. */
export function planRecord(plan: RestorePlan, preview?: RestorePreview) {
  const { scope } = plan.request;
  const { id, timeMs, clusterId } = plan.source.chosen.point;
  return {
    point: { id, time: timeText(timeMs), clusterId },
    authTime: authTime(plan),
    sequences: plan.sequenceCount,
    keyspaces: plan.keyspaces.map(({ name, action, live, load }) => ({
      name,
      action,
      keys: load?.contents.keyCount ?? live?.keys,
      revision: load?.revision ?? live?.revision,
      changes: changesRecord(preview?.keyspaces.get(name)),
    })),
    ...changesRecord(scope.kind === "keyspace" ? preview?.keyspaces.get(scope.to) : preview?.native),
    ...settingsOf(plan),
    margins: scope.kind === "key" ? undefined : { ...plan.margins, ...(plan.hasLiveCounters && { revisions: 0 }) },
  };
}
