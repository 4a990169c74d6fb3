/** The key browser: keys by prefix, one value, and live changes. */
import { useState } from "preact/hooks";
import type { Change, KeyPage, WatchUpdate } from "../../api.js";
import { Commands, GrantLinks, Search } from "../components/controls.js";
import { Badge, Card, Empty, Notice, Pending } from "../components/display.js";
import { Table, type Column } from "../components/table.js";
import { reveal } from "../focus.js";
import { clockTime, dateTime, duration, plural, timeLeft } from "../format.js";
import { linkWith } from "../route.js";
import { maxAgeOf, useApi, useWatch } from "../use-api.js";
import { ValuePanel } from "./value-panel.js";
import type { ViewProps } from "./view-props.js";

const browse = (prefix: string) => linkWith({ prefix, start: "", key: "" });

function KeyLink({ name, isSelected = false }: { name: string; isSelected?: boolean }) {
  return (
    <a
      href={linkWith({ key: name, format: "", from: "", to: "", version: "" })}
      aria-current={isSelected}
      onClick={() => reveal("value")}
    >
      <code>{name}</code>
    </a>
  );
}

const maxAgeMs = ({ rows }: KeyPage) => maxAgeOf(rows.map(({ ttlMs }) => ttlMs));

type Row = KeyPage["rows"][number];

const EXISTING_COLUMNS: Column<Row>[] = [
  { title: "Owner", cell: ({ owners }) => owners.join(", ") || "–" },
  { title: "TTL", kind: "number", cell: ({ ttlMs }) => (ttlMs === undefined ? "–" : timeLeft(ttlMs)) },
];

const DELETED_COLUMNS: Column<Row>[] = [
  { title: "Time", cell: ({ deletion }) => (deletion?.atMs === undefined ? "Not recorded" : dateTime(deletion.atMs)) },
  { title: "By", cell: ({ deletion }) => (deletion?.change === "expire" ? "Its TTL" : (deletion?.author ?? "–")) },
];

function KeyList({
  params: { prefix, start, deleted, key: selected },
  version,
}: Pick<ViewProps<unknown>, "params"> & { version: string }) {
  const { data, atMs = 0, query, error } = useApi("keys", { prefix, start, deleted }, { version, maxAgeMs });
  if (error?.code === "PERMISSION_DENIED")
    return (
      <Empty title="Enter a prefix that you may read">
        The whole prefix must lie within your grants.<small>{error.message}</small>
      </Empty>
    );
  if (data === undefined || error) return <Pending error={error} />;
  const columns: Column<Row>[] = [
    { title: "Key", kind: "prose", cell: ({ key }) => <KeyLink name={key} isSelected={key === selected} /> },
    ...(deleted === undefined ? EXISTING_COLUMNS : DELETED_COLUMNS),
  ];
  const first = (deleted === undefined ? data.previous : start) && "";
  return (
    <>
      <Table columns={columns} rows={data.rows} rowKey={({ key }) => key} page={query?.["start"]}>
        {deleted !== undefined ? (
          <Empty title={data.next === undefined ? "No deleted keys with history" : "None so far: Next searches on"} />
        ) : prefix === undefined && start === undefined ? (
          <Empty title="No keys yet">
            <Commands commands={[data.put]} />
          </Empty>
        ) : (
          <Empty title={start === undefined ? "No keys have this prefix" : "No more keys"} />
        )}
      </Table>
      <footer>
        <span>Read {duration(Date.now() - atMs)} ago</span>
        {Object.entries({ "First page": first, Previous: data.previous, Next: data.next }).map(
          ([text, key]) =>
            key !== undefined && (
              <a key={text} class="button" href={linkWith({ start: key })}>
                {text}
              </a>
            ),
        )}
      </footer>
    </>
  );
}

const CHANGE_COLUMNS: Column<Change>[] = [
  { title: "Time", cell: ({ atMs }) => clockTime(atMs) },
  { title: "Change", cell: ({ kind }) => <Badge state={kind} /> },
  {
    title: "Key and value",
    kind: "prose",
    cell: ({ key, preview }) => (
      <>
        <KeyLink name={key} />
        <small>
          <code>{preview}</code>
        </small>
      </>
    ),
  },
];

function Changes({ isOn, update }: { isOn: boolean; update: WatchUpdate | undefined }) {
  const progress = update ? `${plural(update.total, "change")} since the watch began` : "Connecting…";
  return (
    <Card
      title="Live changes"
      hint={isOn ? progress : "Follow puts, deletes and expiries under this prefix"}
      controls={
        <a class="button" href={linkWith({ watch: isOn ? "" : "on" })}>
          {isOn ? "Stop" : "Watch"}
        </a>
      }
    >
      {update?.error && <Notice title="The watch has failed.">{update.error.message}</Notice>}
      <Table columns={CHANGE_COLUMNS} rows={update?.changes ?? []} />
    </Card>
  );
}

export function KeysView({ params, resource, status: { role, grants } }: ViewProps<unknown>) {
  const { prefix = "", key, format, watch, deleted } = params;
  const [reloads, setReloads] = useState(0);
  const reload = () => setReloads(reloads + 1);
  const update = useWatch(watch === undefined ? undefined : prefix);
  // Polling keys and values would show up as traffic. They reload when this changes: on Go or Reload, or when the watch
  // reports a change.
  const version = `${reloads}/${update?.total ?? "off"}`;
  if (resource.contact === undefined) return <Pending error={resource.error} />;
  const needsPrefix = role === "user" && prefix === "" && !grants.some((grant) => grant.prefix === "");
  return (
    <>
      <div class="toolbar">
        <Search label="Key prefix" value={prefix} link={browse} onGo={reload} />
        <button type="button" onClick={reload}>
          Reload
        </button>
        <small>Write a byte as \xNN and a backslash as \\</small>
      </div>
      {grants.length > 0 && (
        <p>
          Your grants: <GrantLinks grants={grants} />
        </p>
      )}
      <div class="columns browser">
        <Card
          id="keys"
          title={deleted === undefined ? "Keys" : "Deleted keys"}
          hint="Of the native API; use etcdctl for the keys in a keyspace"
          controls={
            <a class="button" href={linkWith({ deleted: deleted === undefined ? "on" : "", start: "" })}>
              {deleted === undefined ? "Show deleted keys" : "Show existing keys"}
            </a>
          }
        >
          {needsPrefix ? (
            <Empty title="Choose one of your grants" />
          ) : (
            <KeyList key={`${deleted ?? ""}/${prefix}`} params={params} version={version} />
          )}
        </Card>
        <div class="stack">
          {key === undefined ? (
            <Card title="Value">
              <Empty title="Select a key" />
            </Card>
          ) : (
            <ValuePanel key={key} name={key} format={format} version={version} />
          )}
          <Changes isOn={watch !== undefined} update={update} />
        </div>
      </div>
    </>
  );
}
