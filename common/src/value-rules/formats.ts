/** The formats that are checked: the validator's, and those that generators and the content keywords add. */
import { Validator } from "@cfworker/json-schema";
import { spend } from "./budget.js";

type Check = (text: string) => boolean;

const BUILT_IN = [
  ...["date", "time", "date-time", "duration", "email", "idn-email", "hostname", "idn-hostname", "ipv4", "ipv6"],
  ...["uri", "uri-reference", "iri", "iri-reference", "uri-template", "uuid", "regex"],
  ...["json-pointer", "json-pointer-uri-fragment", "relative-json-pointer"],
];

const IP_ADDRESS = new Validator({ anyOf: [{ format: "ipv4" }, { format: "ipv6" }] });

const uuidOf = (version: string): Check => {
  const form = new RegExp(`^[\\da-f]{8}-[\\da-f]{4}-${version}[\\da-f]{3}-[\\da-f]{4}-[\\da-f]{12}$`, "i");
  return (text) => form.test(text);
};

/** Undefined if the text is not in that encoding. Padding and line breaks are optional. */
export function decodeBase64(text: string, alphabet: "base64" | "base64url"): Uint8Array | undefined {
  try {
    return Uint8Array.fromBase64(text, { alphabet });
  } catch {
    spend(200);
    return undefined;
  }
}

export const ADDED_FORMATS: Readonly<Record<string, Check>> = {
  // The validator's own refuses private addresses and host names without a dot, such as a Service's.
  url: (text) => !/\s/.test(text) && URL.canParse(text),
  base64: (text) => decodeBase64(text, "base64") !== undefined,
  base64url: (text) => decodeBase64(text, "base64url") !== undefined,
  ipvanyaddress: (text) => IP_ADDRESS.is(text),
  guid: uuidOf("[\\da-f]"),
  ...Object.fromEntries(["1", "3", "4", "5", "6", "7", "8"].map((version) => [`uuid${version}`, uuidOf(version)])),
};
const CHECKED = [...BUILT_IN, ...Object.keys(ADDED_FORMATS)];

/** What the check of a format costs for each character. */
export function stepsPerCharacter(format: string): number {
  if (format === "regex") return 200;
  if (/^(?:idn-|iri|url$|hostname$)/.test(format)) return 20;
  return CHECKED.includes(format) ? 1 : 0;
}

/** Whether one letter is added, dropped or replaced, or two neighbours are swapped. */
function differByOne(a: string, b: string): boolean {
  let same = 0;
  while (same < a.length && a[same] === b[same]) same++;
  const [x, y] = [a.slice(same), b.slice(same)];
  return [y, y.slice(1)].includes(x.slice(1)) || x === y.slice(1) || x === `${y[1]}${y[0]}${y.slice(2)}`;
}

/** The checked format of which this is a misspelling. Any other format is a note, as `password` and `int32` are. */
export function intendedFormat(format: string): string | undefined {
  if (CHECKED.includes(format) || ["urn", "ulid", "cuid"].includes(format)) return undefined;
  const letters = (name: string): string => name.toLowerCase().replace(/[-_ ]/g, "");
  return CHECKED.find((name) => differByOne(letters(format), letters(name)));
}
