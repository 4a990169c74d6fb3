import { useMemo } from "preact/hooks";
import { renderValue } from "../../value-text.js";
import { Commands, Tabs } from "../components/controls.js";
import { Card, Empty, Pending } from "../components/display.js";
import { bytes } from "../format.js";
import { useApi } from "../use-api.js";

/**
 * Shows one key's value as text, JSON or hex. `name` is the escaped key, and a change of `version` reloads the value.
 * Render it with `key={name}`, or the previous key's value stays on display while the next loads.
 */
export function ValuePanel({ name, format, version }: { name: string; format: string | undefined; version: string }) {
  const { data, error } = useApi("value", { key: name }, { version });
  const { base64 = "", bytes: size = 0 } = data?.value ?? {};
  const content = useMemo(() => Uint8Array.from(atob(base64), (char) => char.charCodeAt(0)), [base64]);
  const shown = useMemo(() => renderValue(content, format), [content, format]);
  if (data === undefined || error)
    return (
      <Card title="Value">
        <Pending error={error} />
      </Card>
    );
  return (
    <Card
      title="Value"
      controls={
        <Tabs
          label="Show as"
          param="format"
          fallback={shown.format}
          choices={{ text: "Text", json: "JSON", hex: "Hex" }}
        />
      }
    >
      <dl>
        <dt>Key</dt>
        <dd>
          <code>{name}</code>
        </dd>
        <dt>Size</dt>
        <dd>
          {bytes(size)}
          {content.length < size && `, showing the first ${bytes(content.length)}`}
        </dd>
        {data.lock && (
          <>
            <dt>Lock holder</dt>
            <dd>
              <code>{data.lock.context}</code> (fencing token {data.lock.fencingToken})
            </dd>
          </>
        )}
      </dl>
      {format === "json" && shown.format !== "json" && <p class="note">This is not valid JSON.</p>}
      {data.value ? (
        <pre class={shown.format} tabIndex={0}>
          {shown.text}
        </pre>
      ) : (
        <Empty title="This key does not exist" />
      )}
      <Commands commands={data.commands} />
    </Card>
  );
}
