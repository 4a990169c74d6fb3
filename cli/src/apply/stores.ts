/**
 * Connects to the store that a RheaData document names, after checking that the connection leads to the document's
 * cluster.
 */
import { X509Certificate } from "node:crypto";
import { resolve } from "node:path";
import { RheaError } from "@rhea/common";
import { readTextFile } from "@rhea/common/env-node";
import type { DataDocument } from "@rhea/resources";
import { nativeStore, type DataStore } from "@rhea/resources/data";
import { connectKeyspaceStore } from "@rhea/resources/env-node";
import type { CommandContext } from "../commands/context.js";

export interface StoreOptions {
  readonly clusterName?: string;
  readonly keyspaceDir?: string;
}

const invalid = ({ name }: DataDocument, why: string) => new RheaError("INVALID_ARGUMENT", `RheaData ${name} ${why}`);
const withoutScheme = (url: string) => url.trim().replace(/^https?:\/\/|\/$/g, "");

/** The caller closes the store. Throws CLUSTER_MISMATCH or INVALID_ARGUMENT. */
export async function openStore(
  context: CommandContext,
  document: DataDocument,
  options: StoreOptions,
): Promise<DataStore> {
  const { cli, timeoutMs } = context;
  const { keyspace } = document;
  const secret =
    keyspace === undefined || options.keyspaceDir === undefined
      ? undefined
      : readKeyspaceSecret(resolve(cli.cwd, options.keyspaceDir), document);
  const common = { name: keyspace ?? "", timeoutMs, tls: secret?.tls, user: cli.env["RHEA_ETCD_USER"] };
  // A tenant has only this Secret, and no access to PD. `kubectl rhea` needs PD, because it tunnels to pods.
  if (secret !== undefined && cli.target === undefined) {
    const { addresses } = secret;
    requireCluster(document, /^([^.]+)-etcd\.[^.]+\.svc\b/.exec(addresses[0] ?? "")?.[1], addresses, options);
    return connectKeyspaceStore({ ...common, addresses });
  }
  const target = await context.target();
  requireCluster(document, target.name, [...target.pd, ...target.stores], options);
  // The context closes its own client.
  if (keyspace === undefined) return { ...nativeStore(await context.client()), close: () => Promise.resolve() };
  if (target.tls !== undefined && secret === undefined)
    throw invalid(
      document,
      `is for keyspace ${keyspace}: pass --keyspace-dir with the files of that keyspace's Secret`,
    );
  const urls = (await (await context.admin()).stores()).map(({ store }) => store?.etcdUrl ?? "");
  return connectKeyspaceStore({ ...common, addresses: urls.filter(Boolean).map(withoutScheme), dial: cli.dial });
}

/** A cluster does not know its own name, so that comes from the way it was found, or else from the user. */
function requireCluster(
  document: DataDocument,
  knownName: string | undefined,
  addresses: readonly string[],
  { clusterName }: StoreOptions,
): void {
  const wanted = document.spec.clusterName;
  const mismatch = (why: string) =>
    new RheaError("CLUSTER_MISMATCH", `RheaData ${document.name} is for ${why}: nothing was changed`);
  if (knownName === undefined && clusterName === undefined)
    throw invalid(
      document,
      `is for cluster ${wanted}, but the name of the cluster at ${addresses[0] ?? ""} is unknown: pass --cluster-name or --cluster-file`,
    );
  if ((knownName ?? wanted) !== wanted) throw mismatch(`cluster ${wanted}, but this is ${knownName ?? ""}`);
  if ((clusterName ?? wanted) !== wanted)
    throw mismatch(`cluster ${wanted}, but --cluster-name is ${clusterName ?? ""}`);
  const namespace = /\.([^.]+)\.svc[.:]/.exec(addresses[0] ?? "")?.[1];
  const { clusterNamespace } = document;
  if (namespace !== undefined && clusterNamespace !== undefined && namespace !== clusterNamespace)
    throw mismatch(`a cluster in namespace ${clusterNamespace}, but this one is in ${namespace}`);
}

function readKeyspaceSecret(directory: string, document: DataDocument) {
  const read = (name: string) => readTextFile(resolve(directory, name));
  try {
    const tls = { ca: read("ca.crt"), cert: read("tls.crt"), key: read("tls.key") };
    // The certificate's issuer selects the keyspace, whatever the document says.
    const issuer = /^CN=(.*)$/m.exec(new X509Certificate(tls.cert).issuer)?.[1] ?? "";
    if (issuer !== document.keyspace)
      throw invalid(document, `is for keyspace ${document.keyspace ?? ""}, but tls.crt is for ${issuer}`);
    return { tls, addresses: read("endpoints").split(",").map(withoutScheme) };
  } catch (cause) {
    throw new RheaError("INVALID_ARGUMENT", `--keyspace-dir ${directory}: ${RheaError.from(cause).message}`, { cause });
  }
}
