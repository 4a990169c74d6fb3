/** Schemas that several routes share. In JSON, bytes are `NAME` if they are UTF-8 and `NAMEBase64` otherwise. */
import { isUtf8 } from "node:buffer";
import type { KeyRange } from "@rhea/client";
import { fromLatin1 } from "@rhea/common";
import { LIMITS } from "@rhea/proto";
import { Type, type TOptional, type TString } from "@sinclair/typebox";
import { invalid } from "../http/problem.js";

type BytesName<Name extends string> = Name | `${Name}Base64`;

export const text = (description: string) => Type.Optional(Type.String({ description }));
export const flag = (description: string) => Type.Optional(Type.Boolean({ description }));

export const exactlyOne = (fields: object) => ({ oneOf: Object.keys(fields).map((name) => ({ required: [name] })) });

export const TTL = Type.Optional(
  Type.Integer({
    minimum: 1,
    maximum: LIMITS.ttlMs,
    description: "The key expires after this many ms. Default: see keepTtl.",
  }),
);
export const KEEP_TTL = flag(
  "In place of ttlMs. True: the key must exist, and keeps its expiry. False: it becomes permanent. By default, it keeps its expiry only if the request has a condition on it or gets it.",
);
export const TTL_LEFT = Type.Optional(Type.Integer({ description: "The ms until the key expires, if it does." }));

export const STALE = flag("Any replica answers, also without a quorum. The result can be arbitrarily old.");

/** The parameters of every route with a `{key}`. */
export const KEY_QUERY = {
  keyEncoding: Type.Optional(Type.Literal("base64url", { description: "Decodes the key in the path." })),
};

export const RANGE_QUERY = {
  prefix: text("Only keys that begin with this."),
  start: text("Only keys from this one on."),
  end: text("Only keys below this one."),
};

export const queryBytes = (parameter: string | undefined): Buffer | undefined =>
  parameter === undefined ? undefined : fromLatin1(parameter);

export function rangeOf({ prefix, start, end }: Partial<Record<keyof typeof RANGE_QUERY, string>>): KeyRange {
  return { prefix: queryBytes(prefix), start: queryBytes(start), end: queryBytes(end) };
}

export function bytesFields<Name extends string>(name: Name, description: string) {
  const base64 = Type.String({ contentEncoding: "base64", description: `In place of ${name}, for any bytes.` });
  return { [name]: text(description), [`${name}Base64`]: Type.Optional(base64) } as Record<
    BytesName<Name>,
    TOptional<TString>
  >;
}

export const KEY_FIELDS = bytesFields("key", "The key.");

/** Empty for undefined. */
export function bytesToJson(name: string, bytes: Buffer | undefined): Record<string, string> {
  if (bytes === undefined) return {};
  return isUtf8(bytes) ? { [name]: bytes.toString() } : { [`${name}Base64`]: bytes.toString("base64") };
}

/**
 * Never throws. A handler must call {@link requireExactBytes} first, or malformed text would silently become another
 * key or value.
 */
export function bytesFromJson<Name extends string>(
  name: Name,
  object: NoInfer<Partial<Record<BytesName<Name>, string>>>,
): Buffer {
  const base64 = object[`${name}Base64`];
  return base64 === undefined ? Buffer.from(object[name] ?? "") : Buffer.from(base64, "base64");
}

/** Refuses the strings of an object that Buffer would silently repair. */
export function requireExactBytes(object: Readonly<Record<string, unknown>>, path: string): void {
  for (const name of Object.keys(object)) {
    const value = object[name];
    if (typeof value !== "string") continue;
    if (name.endsWith("Base64")) {
      if (Buffer.from(value, "base64").toString("base64") !== value)
        throw invalid(`${path}.${name} is not standard base64 with padding and without line breaks`);
    } else if (/\p{Surrogate}/u.test(value))
      throw invalid(`${path}.${name} has a lone surrogate, which UTF-8 cannot encode`);
  }
}
