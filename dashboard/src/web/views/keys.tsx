/** The key browser: keys by prefix, one value, and live changes. */
import { useState } from "preact/hooks";
import type { Change, KeyPage, WatchUpdate } from "../../api.js";
import { Commands, Search } from "../components/controls.js";
import { Badge, Card, Empty, Notice, Pending } from "../components/display.js";
import { Table, type Column } from "../components/table.js";
import { clockTime, duration, plural } from "../format.js";
import { linkWith } from "../route.js";
import { useApi, useWatch } from "../use-api.js";
import { ValuePanel } from "./value-panel.js";
import type { ViewProps } from "./view-props.js";

const browse = (prefix: string) => linkWith({ prefix, start: "", key: "" });

function KeyLink({ name, isSelected = false }: { name: string; isSelected?: boolean }) {
  return (
    <a href={linkWith({ key: name, format: "" })} aria-current={isSelected}>
      <code>{name}</code>
    </a>
  );
}

function KeyList({
  params: { prefix, start, key: selected },
  version,
}: Pick<ViewProps, "params"> & { version: string }) {
  const { data, atMs = 0, error } = useApi("keys", { prefix, start }, { version });
  if (error?.code === "PERMISSION_DENIED")
    return (
      <Empty title="Enter a prefix that you may read">
        The whole prefix must lie within your grants.<small>{error.message}</small>
      </Empty>
    );
  if (data === undefined || error) return <Pending error={error} />;
  const remaining = (ttlMs: number) => (atMs + ttlMs > Date.now() ? duration(atMs + ttlMs - Date.now()) : "elapsed");
  const columns: Column<KeyPage["rows"][number]>[] = [
    { title: "Key", kind: "prose", cell: ({ key }) => <KeyLink name={key} isSelected={key === selected} /> },
    { title: "Owner", cell: ({ owners }) => owners.join(", ") || "–" },
    { title: "TTL", kind: "number", cell: ({ ttlMs }) => (ttlMs === undefined ? "–" : remaining(ttlMs)) },
  ];
  return (
    <>
      <Table columns={columns} rows={data.rows} rowKey={({ key }) => key}>
        {prefix === undefined ? (
          <Empty title="No keys yet">
            <Commands commands={[data.put]} />
          </Empty>
        ) : (
          <Empty title="No keys have this prefix" />
        )}
      </Table>
      {(start ?? data.next) && (
        <footer>
          {start && (
            <a class="button" href={linkWith({ start: "" })}>
              First page
            </a>
          )}
          {data.next && (
            <a class="button" href={linkWith({ start: data.next })}>
              Next
            </a>
          )}
        </footer>
      )}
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
      {update?.error && <Notice title="The watch has ended.">{update.error}</Notice>}
      <Table columns={CHANGE_COLUMNS} rows={update?.changes ?? []} />
    </Card>
  );
}

export function KeysView({ params }: ViewProps) {
  const { prefix = "", key, format, watch } = params;
  const [reloads, setReloads] = useState(0);
  const update = useWatch(watch === undefined ? undefined : prefix);
  // Keys and values are not polled. They reload when this changes: on Reload, or when the watch reports a change.
  const version = `${reloads}/${update?.total ?? "off"}`;
  return (
    <>
      <div class="toolbar">
        <Search label="Key prefix" value={prefix} link={browse} />
        <button type="button" onClick={() => setReloads(reloads + 1)}>
          Reload
        </button>
        <small>Write a byte as \xNN and a backslash as \\</small>
      </div>
      <div class="columns browser">
        <Card title="Keys" hint="Of the native API; use etcdctl for the keys in a keyspace">
          <KeyList key={prefix} params={params} version={version} />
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
