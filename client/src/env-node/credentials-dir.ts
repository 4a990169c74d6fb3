/** Completes the connection options from the environment and a mounted Secret of a user. */
import { existsSync, readFileSync } from "node:fs";
import { dirname, resolve } from "node:path";
import {
  RheaError,
  credentialsDirOf,
  pdEndpointsOf,
  tokenLoginOf,
  type GatewayOptions,
  type TlsFiles,
} from "@rhea/common";
import { POD_CREDENTIALS } from "@rhea/common/kubernetes";
import type { ConnectOptions } from "../options.js";

type Options = ConnectOptions & {
  readonly credentialsDir?: string | false | undefined;
  readonly tls?: TlsFiles | undefined;
};

/**
 * Fills in what `options` leave out. Throws INVALID_CONFIG for a wrong variable, and if the directory has no usable
 * cluster.json.
 */
export function withCredentialsDir<T extends Options>(given: T, env: NodeJS.ProcessEnv): T {
  const hasAddress = (given.pd ?? given.stores) !== undefined;
  const pd = hasAddress ? undefined : pdEndpointsOf(env);
  const options = pd === undefined ? given : { ...given, pd };
  if (given.credentialsDir === false) return options;
  if (given.credentialsDir === "")
    throw new RheaError("INVALID_ARGUMENT", "option credentialsDir is empty: give a folder, or leave it out");
  if (given.credentialsDir !== undefined) return withSecret(options, given.credentialsDir, "credentialsDir");
  if (hasAddress && given.tls !== undefined) return options;
  const named = credentialsDirOf(env);
  if (named !== undefined) return withSecret(options, named, "RHEA_CREDENTIALS_DIR");
  const isMounted = !hasAddress && existsSync(resolve(POD_CREDENTIALS, "cluster.json"));
  return isMounted ? withSecret(options, POD_CREDENTIALS, "the default credentialsDir") : options;
}

/** The login that RHEA_TOKEN_FILE asks for, unless the options choose a cluster. Throws INVALID_CONFIG. */
export function gatewayInVariables(given: Options, env: NodeJS.ProcessEnv): GatewayOptions | undefined {
  if ((given.pd ?? given.stores ?? given.tls ?? given.credentialsDir) !== undefined) return undefined;
  const { url, user, tokenFile } = tokenLoginOf(env);
  if ((tokenFile ?? user) === undefined) return undefined;
  if (tokenFile === undefined)
    throw new RheaError("INVALID_CONFIG", "RHEA_USER needs RHEA_TOKEN_FILE, because a certificate has its own user");
  if (url === undefined)
    throw new RheaError("INVALID_CONFIG", "RHEA_TOKEN_FILE needs a gateway: add its URL to RHEA_ENDPOINTS");
  const caFile = resolve(credentialsDirOf(env) ?? POD_CREDENTIALS, "ca.crt");
  return { url, user, tokenFile, caFile: existsSync(caFile) ? caFile : undefined };
}

function withSecret<T extends Options>(options: T, directory: string, source: string): T {
  const path = resolve(directory, "cluster.json");
  try {
    const { pd, stores, clusterId, tls } = JSON.parse(readFileSync(path, "utf8")) as Options;
    if (!Array.isArray(pd)) throw new Error('"pd" is not a list of addresses');
    const beside = (file: string) => resolve(dirname(path), file);
    const files = tls && { caFile: beside(tls.caFile), certFile: beside(tls.certFile), keyFile: beside(tls.keyFile) };
    return {
      ...options,
      ...((options.pd ?? options.stores) === undefined && { pd, stores }),
      clusterId: options.clusterId ?? clusterId,
      tls: options.tls ?? files,
    };
  } catch (cause) {
    const message = `${source}: cannot use ${path}: ${RheaError.from(cause).message}; mount the Secret of a RheaUser there`;
    throw new RheaError("INVALID_CONFIG", message, { cause });
  }
}
