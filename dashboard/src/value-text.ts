/** Renders a value as text, JSON or a hex dump for the page. It uses no DOM, so that it is tested in Node. */
const HEX_ROW_BYTES = 16;
/** Deeper levels are not indented further: the output would grow with the square of the input. */
const MAX_INDENT = 20;

function hexDump(value: Uint8Array): string {
  return Array.from({ length: Math.ceil(value.length / HEX_ROW_BYTES) }, (_, row) => {
    const offset = row * HEX_ROW_BYTES;
    const bytes = [...value.subarray(offset, offset + HEX_ROW_BYTES)];
    const hex = bytes.map((byte) => byte.toString(16).padStart(2, "0")).join(" ");
    const ascii = String.fromCharCode(...bytes).replace(/[^ -~]/g, ".");
    return `${offset.toString(16).padStart(4, "0")}  ${hex.padEnd(3 * HEX_ROW_BYTES)} ${ascii}`;
  }).join("\n");
}

function isJson(text: string): boolean {
  try {
    JSON.parse(text);
    return true;
  } catch {
    return false;
  }
}

/** Changes only whitespace. Parsing and printing would round 64-bit integers and drop duplicate keys. */
function indentJson(json: string): string {
  let depth = 0;
  const newline = (change: number) => `\n${"  ".repeat(Math.min(MAX_INDENT, (depth += change)))}`;
  return json.replace(/"(?:[^"\\]|\\.)*"|\{\}|\[\]|[{}[\],:]|\s+/g, (token) => {
    if (token === "{" || token === "[") return token + newline(1);
    if (token === "}" || token === "]") return newline(-1) + token;
    if (token === ",") return token + newline(0);
    return token === ":" ? ": " : token.trim();
  });
}

/** Uses the `wanted` format if the value allows it, and otherwise detects one. */
export function renderValue(value: Uint8Array, wanted?: string): { format: "text" | "json" | "hex"; text: string } {
  const text = new TextDecoder().decode(value);
  if (wanted === "text") return { format: "text", text };
  if (wanted !== "hex" && isJson(text)) return { format: "json", text: indentJson(text) };
  const isBinary = /\ufffd|(?!\s)\p{Cc}/u.test(text);
  return wanted === "hex" || isBinary ? { format: "hex", text: hexDump(value) } : { format: "text", text };
}
