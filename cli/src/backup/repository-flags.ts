/**
 * The flags with which every backup and restore command reaches its repository. The operator passes them to images of
 * other versions, so they must not be renamed.
 */
import { setFlagsFromString } from "node:v8";
import { freeBuffersEarly } from "@rhea/common/env-node";
import type { Command } from "commander";
import type { ObjectCodec, ObjectStore } from "@rhea/backup";
import type { CliEnvironment } from "../environment.js";

export interface RepositoryFlags {
  readonly s3Endpoint?: string;
  readonly s3Region?: string;
  readonly s3AddressingStyle?: string;
  readonly s3Proxy?: string;
  /** Only `backup run` uploads, so only it has the flags for server-side encryption. */
  readonly s3Sse?: string;
  readonly s3SseKmsKeyId?: string;
  readonly encryptionKeyFile?: string;
}

export function withRepositoryFlags(command: Command): Command {
  return command
    .option("--s3-endpoint <url>", "an S3-compatible server; default: AWS_ENDPOINT_URL_S3, AWS_ENDPOINT_URL or AWS")
    .option("--s3-region <region>", "the bucket's region; default: AWS_REGION or us-east-1")
    .option("--s3-addressing-style <style>", "path or virtual (BUCKET.HOST); default: virtual on AWS, otherwise path")
    .option("--s3-proxy <url>", "an HTTP proxy for S3 and STS; default: HTTPS_PROXY or HTTP_PROXY, with NO_PROXY")
    .option("--encryption-key-file <file>", "keys from openssl rand -hex 32, one per line; the first encrypts");
}

/** Checks the flags and reads the key file, but does not access the location. `signal` cancels S3 requests. */
export async function openRepositoryStorage(
  { env }: Pick<CliEnvironment, "env">,
  location: string,
  { s3Endpoint, s3Region, s3AddressingStyle, s3Proxy, s3Sse, s3SseKmsKeyId, encryptionKeyFile }: RepositoryFlags,
  signal?: AbortSignal,
): Promise<{ store: ObjectStore; codec: ObjectCodec }> {
  // Listings leave much garbage, and V8 would let the heap grow to four times its live size, beyond a pod's request.
  setFlagsFromString("--heap-growing-percent=50");
  // Rows and listings outlive several collections, so V8 would let the young generation grow to 128 MiB.
  setFlagsFromString("--semi-space-growth-factor=1");
  freeBuffersEarly();
  // Loaded late, so that other commands start without it.
  const { nodeObjectCodec, openObjectStore } = await import("@rhea/backup/env-node");
  return {
    store: openObjectStore(location, {
      s3Endpoint,
      s3Region,
      s3AddressingStyle,
      s3Proxy,
      s3Sse,
      s3SseKmsKeyId,
      env,
      signal,
    }),
    codec: nodeObjectCodec(encryptionKeyFile),
  };
}

/** The operator passes the RheaCluster's name in the environment. */
export function clusterNameOf({ env }: Pick<CliEnvironment, "env">): string | undefined {
  const name = env["RHEA_CLUSTER_NAME"];
  return name === "" ? undefined : name;
}
