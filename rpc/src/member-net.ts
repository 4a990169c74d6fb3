/**
 * Builds the network of a store or PD member from its configuration: mutual TLS, a shared key on loopback, or
 * explicitly insecure.
 */
import { logVerbosity, setLogVerbosity } from "@grpc/grpc-js";
import {
  RheaError,
  isLoopbackAddress,
  tlsFiles,
  type Logger,
  type Net,
  type PortsConfig,
  type AuditLog,
} from "@rhea/common";
import { ClusterKey } from "./auth/cluster-key.js";
import { requireTokenFile } from "./auth/token-file.js";
import { grpcNet } from "./grpc/grpc-net.js";
import type { StatusAccess } from "./status-server.js";

type EtcdConfig = { readonly "etcd.address"?: string | undefined };

/**
 * `pdNet`: for calls to PD, which may have CAs of its own. `refusals`: calls refused because of the caller's identity,
 * by path. Throws INVALID_CONFIG.
 */
export function memberNet(
  config: PortsConfig & { readonly name: string; readonly "tls.pdCaFile"?: string | undefined } & EtcdConfig,
  role: "store" | "pd",
  logger: Logger,
  audit?: AuditLog,
): {
  readonly net: Net;
  readonly pdNet: Net;
  readonly refusals: ReadonlyMap<string, number>;
  readonly statusAccess: StatusAccess;
} {
  const tls = tlsFiles({
    caFile: config["tls.caFile"],
    certFile: config["tls.certFile"],
    keyFile: config["tls.keyFile"],
  });
  const isPlain = tls === undefined;
  const pdCaFile = config["tls.pdCaFile"];
  if (isPlain && pdCaFile !== undefined)
    throw new RheaError("INVALID_CONFIG", "tls.pdCaFile needs TLS: set tls.caFile, tls.certFile and tls.keyFile too");
  if (isPlain && config.insecure !== true) requireLoopbackAndKey(config);
  const key =
    isPlain && config.clusterKeyFile !== undefined
      ? new ClusterKey(config.clusterKeyFile, role, config.name)
      : undefined;
  // gRPC would print what callers send in bad headers.
  if (process.env["GRPC_VERBOSITY"] === undefined) setLogVerbosity(logVerbosity.NONE);
  const refusals = new Map<string, number>();
  const onRefused = (path: string) => void refusals.set(path, (refusals.get(path) ?? 0) + 1);
  const net = grpcNet({ tls, key, logger, onRefused, audit });
  const pdNet = isPlain || pdCaFile === undefined ? net : grpcNet({ tls: { ...tls, caFile: pdCaFile }, logger });
  // Without TLS, whoever reaches a port is an administrator anyway.
  const { debugPages: hasDebugPages = isPlain, metricsTokenFile } = config;
  if (metricsTokenFile !== undefined) requireTokenFile(metricsTokenFile);
  return { net, pdNet, refusals, statusAccess: { hasDebugPages, metricsTokenFile, namesTenants: isPlain } };
}

function requireLoopbackAndKey(config: PortsConfig & EtcdConfig): void {
  const { address, raftAddress = address, clusterKeyFile } = config;
  const remedies = "--tls.ca-file, --tls.cert-file and --tls.key-file, or pass --insecure";
  const open = [address, raftAddress, config["etcd.address"] ?? address].find((one) => !isLoopbackAddress(one));
  if (open !== undefined)
    throw new RheaError(
      "INVALID_CONFIG",
      `without TLS anybody who reaches ${open} could read and delete all data: give ${remedies}`,
    );
  if (clusterKeyFile === undefined)
    throw new RheaError(
      "INVALID_CONFIG",
      `without TLS any user of this machine could pose as a store: give all processes the same --cluster-key-file (16 or more random bytes), or ${remedies}`,
    );
}
