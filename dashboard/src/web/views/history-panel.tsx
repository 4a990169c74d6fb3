/** A key's versions, and the difference between two of them. */
import type { DifferenceLine, KeyHistory, VersionRow } from "../../api.js";
import { Commands } from "../components/controls.js";
import { Badge, Card, Empty, Pending } from "../components/display.js";
import { Table, type Column } from "../components/table.js";
import { reveal } from "../focus.js";
import { dateTime, duration } from "../format.js";
import { currentRoute, linkWith } from "../route.js";
import { useApi } from "../use-api.js";

const LINE_TONES: Readonly<Record<string, string>> = { "+": "good", "-": "bad", "@": "neutral" };

const timeOf = ({ atMs }: VersionRow): string => (atMs === undefined ? "Not recorded" : dateTime(atMs));

/** No watch reports a purge. */
const WATCHED_MAX_AGE_MS = 3_000;

function Preview({ version, preview, loss, ttlMs }: VersionRow) {
  if (preview === undefined) return <small>{loss}</small>;
  return (
    <small>
      {preview === "" ? "Empty value" : <code>{preview}</code>}
      {ttlMs !== undefined && ` (TTL ${duration(ttlMs)})`}{" "}
      <a href={linkWith({ version, format: "" })} aria-label={`Open ${version ?? ""}`} onClick={() => reveal("value")}>
        Open
      </a>
    </small>
  );
}

function Line({ sign, text, changed: [start, end] = [0, 0] }: DifferenceLine) {
  return (
    <span class={LINE_TONES[sign]}>
      {sign + text.slice(0, start)}
      {end > start && <mark>{text.slice(start, end)}</mark>}
      {`${text.slice(end)}\n`}
    </span>
  );
}

const COLUMNS: Column<VersionRow>[] = [
  { title: "Time", cell: timeOf },
  { title: "Change", cell: ({ change }) => <Badge state={change} /> },
  {
    title: "Author and value",
    kind: "prose",
    cell: (row) => (
      <>
        {row.author ?? "–"} <span class="muted">{row.version}</span>
        <Preview {...row} />
      </>
    ),
  },
];

function Comparison({ rows, comparison }: Required<Pick<KeyHistory, "rows" | "comparison">>) {
  const { lines, note, from, to } = comparison;
  const chosen = { from, to, ...currentRoute().params };
  const choice = (label: string, side: "from" | "to") => (
    <label>
      {label}
      <select
        value={chosen[side]}
        onChange={({ currentTarget: { value } }) => location.replace(linkWith({ ...chosen, [side]: value }))}
      >
        {rows.map((row) => (
          <option key={row.id} value={row.id}>
            {[row.version, row.change, timeOf(row)].filter(Boolean).join(", ")}
          </option>
        ))}
      </select>
    </label>
  );
  return (
    <>
      <div class="compare">
        {choice("Compare", "from")}
        {choice("With", "to")}
      </div>
      <p class="note" aria-live="polite">
        {note}
      </p>
      {lines.length > 0 && (
        <pre class="difference" tabIndex={0} role="group" aria-label="Difference">
          {lines.map((line, at) => (
            <Line key={at} {...line} />
          ))}
        </pre>
      )}
    </>
  );
}

/** `name` is the escaped key. A change of `version` reloads its history. */
export function HistoryPanel({ name, version }: { name: string; version: string }) {
  const { from, to, watch } = currentRoute().params;
  const isWatched = watch !== undefined;
  const maxAgeMs = ({ isKept }: KeyHistory) => (isKept && isWatched ? WATCHED_MAX_AGE_MS : Infinity);
  const { data, error } = useApi("history", { key: name, from, to, watch }, { version, maxAgeMs });
  return (
    <Card id="history" title="History" hint="Newest first, in your time zone">
      {data === undefined || error ? (
        <Pending error={error} />
      ) : data.isKept ? (
        <>
          <Table columns={COLUMNS} rows={data.rows} rowKey={({ id }) => id}>
            <Empty title="This key has no versions" />
          </Table>
          {data.comparison && <Comparison rows={data.rows} comparison={data.comparison} />}
          <Commands commands={data.commands} />
        </>
      ) : (
        <p class="note">
          No history is kept for this key. To keep it from now on, add{" "}
          <code>{"history: { versions: 10, maxAge: 30d }"}</code> to the spec of a RheaData with its prefix.
        </p>
      )}
    </Card>
  );
}
