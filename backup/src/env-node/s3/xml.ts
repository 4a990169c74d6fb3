/** Reads the responses of S3 and STS without trusting their shape. */
import { XMLParser } from "fast-xml-parser";

const parser = new XMLParser({
  parseTagValue: false,
  trimValues: false,
  // Also decodes numeric references, which servers written in Go use for quotes.
  // oxlint-disable-next-line typescript/no-deprecated -- its replacement takes a decoder from another package
  htmlEntities: true,
  isArray: (name) => name === "Contents",
});

/** Undefined if `body` cannot be parsed, as may happen with a proxy's error page. */
export function parseXml(body: Buffer): unknown {
  try {
    return parser.parse(body.toString());
  } catch {
    return undefined;
  }
}

export function child(node: unknown, ...path: string[]): unknown {
  let value = node;
  for (const name of path) value = typeof value === "object" && value !== null ? Reflect.get(value, name) : undefined;
  return value;
}

/** Empty if the child is absent or is not text. */
export function childText(node: unknown, name: string): string {
  const value = child(node, name);
  return typeof value === "string" ? value : "";
}
