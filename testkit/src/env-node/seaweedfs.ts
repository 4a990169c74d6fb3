/** A real S3 server for tests: SeaweedFS, whose program `weed` must be on the PATH. */
import { spawn } from "node:child_process";
import { randomUUID } from "node:crypto";
import { existsSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { delimiter, join } from "node:path";
import { setTimeout } from "node:timers/promises";
import { freePort } from "./free-port.js";

export interface SeaweedFs {
  readonly endpoint: string;
  /** Exists and is empty. */
  readonly bucket: string;
  /**
   * The endpoint, and credentials that may read, write and list. Two more access keys have the same secret: `reader`
   * may not write, and `admin` may create and configure buckets.
   */
  readonly env: Readonly<
    Record<"AWS_ACCESS_KEY_ID" | "AWS_SECRET_ACCESS_KEY" | "AWS_REGION" | "AWS_ENDPOINT_URL", string>
  >;
  /** Freezes the server, so that requests hang until `resume`. */
  pause(): void;
  resume(): void;
  /** Stops the server and deletes its data. */
  close(): Promise<void>;
}

const BUCKET = "backups";
const COMPONENTS = ["master", "volume", "filer", "s3"];
const START_TIMEOUT_MS = 60_000;
const FLAGS = [
  "-ip=127.0.0.1",
  "-ip.bind=127.0.0.1",
  "-dir=.",
  "-master.telemetry=false",
  "-master.peers=none",
  "-master.volumeSizeLimitMB=1024",
  "-volume.max=64",
  "-volume.minFreeSpace=0",
  "-filer",
  "-filer.localSocket=filer.sock",
  "-s3",
  "-s3.config=s3.json",
  "-s3.localSocket=s3.sock",
  "-s3.domainName=s3.localhost",
  "-s3.iam=false",
  "-s3.port.iceberg=0",
];

export function hasSeaweedFs(): boolean {
  return (process.env["PATH"] ?? "").split(delimiter).some((folder) => existsSync(join(folder, "weed")));
}

/** Distinct free ports, by flag. */
async function choosePorts(): Promise<Map<string, number>> {
  const ports = new Map<string, number>();
  for (const flag of COMPONENTS.flatMap((name) => [`${name}.port`, `${name}.port.grpc`]))
    ports.set(flag, await freePort());
  return ports;
}

/** The status of a response, or 0 if there is none. */
async function statusOf(method: string, url: string, body: string | null = null): Promise<number> {
  try {
    const response = await fetch(url, { method, body, signal: AbortSignal.timeout(10_000) });
    await response.arrayBuffer();
    return response.status;
  } catch {
    return 0;
  }
}

/** Whether unsigned requests are refused and data can be written. Writing through the filer also creates the bucket. */
async function isReady(endpoint: string, filerPort: number): Promise<boolean> {
  const probe = `http://127.0.0.1:${filerPort}/buckets/${BUCKET}/probe`;
  return (
    (await statusOf("GET", `${endpoint}/${BUCKET}`)) === 403 &&
    (await statusOf("PUT", probe, "probe")) === 201 &&
    (await statusOf("DELETE", probe)) === 204
  );
}

/**
 * The S3 gateway listens on `host`, an IPv4 address of this machine. All other components listen on loopback.
 * SeaweedFS 4.18 delays uploads for its first 15 s, so start it before other slow setup.
 */
export async function startSeaweedFs({ host = "127.0.0.1" }: { host?: string } = {}): Promise<SeaweedFs> {
  const folder = mkdtempSync(join(tmpdir(), "rhea-s3-"));
  const secretKey = randomUUID();
  const identities = Object.entries({
    writer: ["Read", "List", "Write"],
    reader: ["Read", "List"],
    admin: ["Admin"],
  }).map(([name, actions]) => ({ name, actions, credentials: [{ accessKey: name, secretKey }] }));
  writeFileSync(join(folder, "s3.json"), JSON.stringify({ identities }));
  const ports = await choosePorts();
  const flags = [...FLAGS, `-s3.ip.bind=${host}`, ...[...ports].map(([flag, port]) => `-${flag}=${port}`)];
  const server = spawn("weed", ["-logtostderr", "server", ...flags], {
    cwd: folder,
    env: { PATH: process.env["PATH"], HOME: folder, TMPDIR: folder },
    stdio: ["ignore", "ignore", "pipe"],
  });
  let log = "";
  server.stderr.on("data", (chunk: Buffer) => (log = (log + chunk.toString()).slice(-4000)));
  server.on("error", (error) => (log += error.message));
  const closed = new Promise((resolve) => server.once("close", resolve));
  const kill = () => server.kill("SIGKILL");
  process.once("exit", kill);
  const close = async () => {
    process.off("exit", kill);
    kill();
    await closed;
    rmSync(folder, { recursive: true, force: true });
    // No flag moves these sockets.
    for (const name of COMPONENTS)
      rmSync(`/tmp/seaweedfs-${name}-grpc-${ports.get(`${name}.port.grpc`) ?? 0}.sock`, { force: true });
  };

  const endpoint = `http://${host}:${ports.get("s3.port") ?? 0}`;
  const deadline = performance.now() + START_TIMEOUT_MS;
  while (!(await isReady(endpoint, ports.get("filer.port") ?? 0))) {
    if (server.exitCode !== null || performance.now() > deadline) {
      await close();
      throw new Error(`SeaweedFS did not start:\n${log}`);
    }
    await setTimeout(100);
  }
  const env = {
    AWS_ACCESS_KEY_ID: "writer",
    AWS_SECRET_ACCESS_KEY: secretKey,
    AWS_REGION: "us-east-1",
    AWS_ENDPOINT_URL: endpoint,
  };
  return {
    endpoint,
    bucket: BUCKET,
    env,
    close,
    pause: () => void server.kill("SIGSTOP"),
    resume: () => void server.kill("SIGCONT"),
  };
}
