/** `@rhea/proto/etcd`: the messages of etcd's v3 API, generated from `etcd/etcd.proto`. */
export * from "../gen/etcd.js";
export { ENUMS, MESSAGES } from "../gen/etcd-schema.js";
export { Reader, Writer, readerOf } from "./wire.js";
