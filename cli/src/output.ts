/** What commands print: aligned tables for people, JSON or YAML for programs. */
import { isUtf8 } from "node:buffer";
import { once } from "node:events";
import type { Writable } from "node:stream";
import { renderYaml } from "@rhea/common";

/** The values of `-o`. */
export const OUTPUT_FORMATS = ["table", "json", "yaml"] as const;
export type OutputFormat = (typeof OUTPUT_FORMATS)[number];

/** One JSON document per command. */
export function renderJson(value: unknown): string {
  return JSON.stringify(value, undefined, 2) + "\n";
}

/** A command's whole result for programs. */
export function renderDocument(format: OutputFormat, value: unknown): string {
  return format === "yaml" ? renderYaml(value) : renderJson(value);
}

/**
 * One of many records for programs, without its last newline: a line of JSON, or a document of a YAML stream. `table`
 * gives JSON too, which is how `kept export` prints importable lines by default.
 */
export function renderRecord(format: OutputFormat, value: unknown): string {
  return format === "yaml" ? `---\n${renderYaml(value).slice(0, -1)}` : JSON.stringify(value);
}

/** Writes, waiting while the reader is slower. */
export async function write(stream: Writable, chunk: string | Uint8Array): Promise<void> {
  if (!stream.write(chunk)) await once(stream, "drain");
}

/** Characters that {@link writeLines} collects for one write. */
const BATCH_LENGTH = 64 << 10;

/** Writes a line for each item, in batches of bounded size. */
export async function writeLines<T>(
  items: AsyncIterable<T>,
  render: (item: T) => string,
  append: (text: string) => Promise<void>,
): Promise<void> {
  let batch = "";
  for await (const item of items) {
    batch += `${render(item)}\n`;
    if (batch.length < BATCH_LENGTH) continue;
    await append(batch);
    batch = "";
  }
  if (batch !== "") await append(batch);
}

/**
 * Bytes as fields of JSON output: UTF-8 goes into `<name>`, anything else into `<name>Base64`. With `isBase64` both
 * hold base64: scripts read either, and the second tells `import` the encoding.
 */
export function jsonBytes(name: string, bytes: Buffer, isBase64: boolean): Readonly<Record<string, string>> {
  if (!isBase64 && isUtf8(bytes)) return { [name]: bytes.toString() };
  const base64 = bytes.toString("base64");
  return { ...(isBase64 && { [name]: base64 }), [`${name}Base64`]: base64 };
}
