/** `@rhea/proto/etcd`: the messages of etcd's v3 API, generated from `etcd/etcd.proto`. */
export * from "../gen/etcd.js";
