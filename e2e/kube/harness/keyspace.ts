/** A RheaKeyspace as its tenant uses it: through the files of its Secret. */
import { Client, credentials } from "@grpc/grpc-js";
import { AuthUserAddRequest, AuthUserRoleRequest, PutRequest, RangeRequest, RangeResponse } from "@rhea/proto/etcd";
import type { Secret } from "./kinds.js";
import type { Lane } from "./lane.js";
import { conditionOf, type RheaClusterObject } from "./rhea-cluster.js";
import { until } from "./wait.js";

/** The decoded entries of the Secret `NAME-etcd`. */
export type KeyspaceFiles = Readonly<Record<string, string>>;

/** Waits until the keyspace is Ready and answers through its Service. */
export async function keyspaceFiles(lane: Lane, name: string): Promise<KeyspaceFiles> {
  const ready = async () => conditionOf(await lane.get<RheaClusterObject>("RheaKeyspace", name), "Ready");
  await until(`${name} is Ready`, async () => (await ready())?.status === "True", 60_000, {
    describe: async () => JSON.stringify(await ready()),
  });
  const { data = {} } = (await lane.get<Secret>("Secret", `${name}-etcd`)) ?? {};
  const files = Object.fromEntries(
    Object.entries(data).map(([file, text]) => [file, Buffer.from(text, "base64").toString()]),
  );
  await until("the Service leads to it", () => etcdGet(files, "k"), 20_000);
  return files;
}

export function connectEtcd(files: KeyspaceFiles): Client {
  const pem = (name: string) => Buffer.from(files[name] ?? "");
  return new Client(
    new URL(files["endpoints"] ?? "").host,
    credentials.createSsl(pem("ca.crt"), pem("tls.key"), pem("tls.crt")),
  );
}

export async function etcdPut(files: KeyspaceFiles, key: string, value: string): Promise<void> {
  await call(files, "KV/Put", PutRequest.encode({ key: Buffer.from(key), value: Buffer.from(value) }).finish());
}

/** Returns the key's value, or an empty list. */
export async function etcdGet(files: KeyspaceFiles, key: string): Promise<string[]> {
  const { kvs } = RangeResponse.decode(
    await call(files, "KV/Range", RangeRequest.encode({ key: Buffer.from(key) }).finish()),
  );
  return kvs.map(({ value }) => Buffer.from(value).toString());
}

export async function etcdEnableAuth(files: KeyspaceFiles): Promise<void> {
  await call(
    files,
    "Auth/UserAdd",
    AuthUserAddRequest.encode({ name: "root", options: { noPassword: true } }).finish(),
  );
  await call(files, "Auth/UserGrantRole", AuthUserRoleRequest.encode({ user: "root", role: "root" }).finish());
  await call(files, "Auth/AuthEnable", new Uint8Array());
}

function call(files: KeyspaceFiles, method: string, request: Uint8Array): Promise<Buffer> {
  const client = connectEtcd(files);
  return new Promise((resolve, reject) => {
    client.makeUnaryRequest(
      `/etcdserverpb.${method}`,
      (bytes: Uint8Array) => Buffer.from(bytes),
      (answer) => answer,
      request,
      { deadline: Date.now() + 15_000 },
      (error, answer) => {
        client.close();
        if (error === null) resolve(answer ?? Buffer.alloc(0));
        else reject(error);
      },
    );
  });
}
