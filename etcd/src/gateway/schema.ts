/** The messages of etcd.proto under the names that etcd's JSON uses, for the gateway's encoder and decoder. */
import { ENUMS, MESSAGES } from "@rhea/proto/etcd";

export type MessageName = keyof typeof MESSAGES;

export interface Field {
  readonly number: number;
  readonly name: string;
  /** A protobuf scalar type, or the name of an enum or a message. */
  readonly type: string;
  readonly isRepeated: boolean;
  /** For an enum: its names, indexed by value. */
  readonly enumNames: readonly string[] | undefined;
}

export interface Schema {
  readonly byNumber: ReadonlyMap<number, Field>;
  /** Has each field under its own name and in lowerCamelCase, as ProtoJSON accepts both. */
  readonly byName: ReadonlyMap<string, Field>;
}

/** Fields and enum values that etcd spells differently from etcd.proto, whose other fields are in snake_case. */
const SPELLINGS: Readonly<Record<string, string>> = {
  id: "ID",
  ttl: "TTL",
  grantedTtl: "grantedTTL",
  targetId: "targetID",
  peerUrls: "peerURLs",
  clientUrls: "clientURLs",
  isLearner: "isLearner",
  permType: "permType",
  hashedPassword: "hashedPassword",
  authRevision: "authRevision",
  "AlarmRequest.memberId": "memberID",
  "AlarmMember.memberId": "memberID",
  NO_ALARM: "NONE",
};
/** etcd.proto declares nested transactions as bytes. */
const NESTED_TYPES: Readonly<Record<string, MessageName>> = { requestTxn: "TxnRequest", responseTxn: "TxnResponse" };
/** Fields from this number on are used only between stores. */
const FIRST_INTERNAL_FIELD = 1_000;

function jsonName(type: MessageName, field: string): string {
  // etcd declares this message's fields in camelCase.
  if (type === "StatusResponse") return field;
  return SPELLINGS[`${type}.${field}`] ?? SPELLINGS[field] ?? field.replace(/[A-Z]/g, "_$&").toLowerCase();
}

/** `renamed` is for a message that stands for several of etcd's, which name a field differently or (null) lack it. */
export function schemaOf(message: MessageName, renamed: Readonly<Record<string, string | null>> = {}): Schema {
  const [byNumber, byName] = [new Map<number, Field>(), new Map<string, Field>()];
  for (const [number, declaredName, type, isRepeated] of MESSAGES[message]) {
    if (number >= FIRST_INTERNAL_FIELD || renamed[declaredName] === null) continue;
    const name = renamed[declaredName] ?? jsonName(message, declaredName);
    const enumNames = ENUMS[type]?.map((value) => SPELLINGS[value] ?? value.replace(/^BY_/, ""));
    const field = { number, name, type: NESTED_TYPES[declaredName] ?? type, isRepeated, enumNames };
    byNumber.set(number, field);
    byName.set(name, field).set(name.includes("_") ? declaredName : name, field);
  }
  return { byNumber, byName };
}

/** By message name. */
export const SCHEMAS: ReadonlyMap<string, Schema> = new Map(
  Object.keys(MESSAGES).map((name) => [name, schemaOf(name as MessageName)]),
);
