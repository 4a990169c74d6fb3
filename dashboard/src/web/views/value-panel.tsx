import { useLayoutEffect, useMemo } from "preact/hooks";
import type { KeyDetail } from "../../api.js";
import { renderValue } from "../../value-text.js";
import { Commands, Tabs } from "../components/controls.js";
import { Card, Empty, Pending } from "../components/display.js";
import { reveal } from "../focus.js";
import { bytes, duration, timeLeft } from "../format.js";
import { currentRoute, linkWith } from "../route.js";
import { maxAgeOf, useApi, type Resource } from "../use-api.js";
import { HistoryPanel } from "./history-panel.js";

interface Props {
  /** The escaped key. */
  readonly name: string;
  readonly format: string | undefined;
  /** A change reloads the value. */
  readonly version: string;
}

const maxAgeMs = ({ value, lock }: KeyDetail) => maxAgeOf([value?.ttlMs, lock?.remainingMs]);

/** The list may have 50 links between the selected key and its value. */
function backToList(): void {
  const link = document.querySelector<HTMLElement>('#keys td [aria-current="true"]');
  if (link === null) reveal("keys");
  else link.focus();
}

/**
 * Shows one key's value as text, JSON or hex, and its history. Render it with `key={name}`, or the previous key's value
 * stays on display while the next loads.
 */
export function ValuePanel({ name, format, version }: Props) {
  const resource = useApi("value", { key: name, version: currentRoute().params["version"] }, { version, maxAgeMs });
  // In a narrow window, the panel is below the list. It can be scrolled to the top only once it has its content.
  useLayoutEffect(() => reveal("value"), [resource.data === undefined]);
  return (
    <div class="stack" onKeyDown={({ key }) => key === "Escape" && backToList()}>
      <Value name={name} format={format} resource={resource} />
      <HistoryPanel name={name} version={String(resource.atMs)} />
    </div>
  );
}

function Facts({ name, earlier, value, lock }: KeyDetail & { name: string; earlier: string | undefined }) {
  return (
    <dl>
      <dt>Key</dt>
      <dd>
        <code>{name}</code>
      </dd>
      {earlier !== undefined && (
        <>
          <dt>Version</dt>
          <dd>
            {earlier} <a href={linkWith({ version: "", format: "" })}>Show the current value</a>
          </dd>
        </>
      )}
      {value && (
        <>
          <dt>Size</dt>
          <dd>{bytes(value.bytes)}</dd>
          <dt>TTL</dt>
          <dd>{value.ttlMs === undefined ? "None" : timeLeft(value.ttlMs)}</dd>
        </>
      )}
      {lock && (
        <>
          <dt>Lock holder</dt>
          <dd>
            <code>{lock.context}</code> (fencing token {lock.fencingToken}, lease ends in {timeLeft(lock.remainingMs)})
          </dd>
        </>
      )}
    </dl>
  );
}

function Value({ name, format, resource }: Omit<Props, "version"> & { resource: Resource<KeyDetail> }) {
  const { data, atMs = 0, error, query } = resource;
  const earlier = query?.["version"]?.toString();
  const { base64 = "", bytes: size = 0 } = data?.value ?? {};
  const content = useMemo(() => Uint8Array.from(atob(base64), (char) => char.charCodeAt(0)), [base64]);
  const isCut = content.length < size;
  const shown = useMemo(() => renderValue(content, format, isCut), [content, format, isCut]);
  if (data === undefined || error)
    return (
      <Card id="value" title="Value">
        <Pending error={error} />
      </Card>
    );
  const hint = `Read ${duration(Date.now() - atMs)} ago`;
  return (
    <Card
      id="value"
      title="Value"
      hint={hint}
      controls={
        data.value && (
          <Tabs
            label="Show as"
            param="format"
            fallback={shown.format}
            choices={{ text: "Text", json: "JSON", hex: "Hex" }}
          />
        )
      }
    >
      <Facts name={name} earlier={earlier} {...data} />
      {isCut && (
        <p class="note">
          The value was cut after {bytes(content.length)}
          {format === "json" && ", so it cannot be shown as JSON"}.
        </p>
      )}
      {data.value && !isCut && format === "json" && shown.format !== "json" && (
        <p class="note">This is not valid JSON.</p>
      )}
      {data.value ? (
        <pre class={shown.format} tabIndex={0}>
          {shown.text}
        </pre>
      ) : (
        <Empty title={earlier === undefined ? "This key does not exist" : "The value of this version is not kept"} />
      )}
      <Commands commands={data.commands} />
      <footer>
        <button type="button" aria-keyshortcuts="Escape" onClick={backToList}>
          Back to the list
        </button>
      </footer>
    </Card>
  );
}
