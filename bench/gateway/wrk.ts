/** Runs wrk with one thread and 256 connections. */
import { execFile } from "node:child_process";
import { mkdtempDisposableSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { promisify } from "node:util";

export interface HttpRequest {
  readonly method: string;
  readonly path: string;
  /** ASCII. */
  readonly body?: string;
}

type Summary = Readonly<Record<"requests" | "us" | "errors" | "p99Us", number>>;

const SCRIPT = fileURLToPath(new URL("requests.lua", import.meta.url));

const textOf = ({ method, path, body = "" }: HttpRequest): string =>
  `${method} ${path} HTTP/1.1\r\nHost: localhost\r\nContent-Length: ${body.length}\r\n\r\n${body}`;

/** Throws if any request fails. */
export async function runWrk(url: string, requests: readonly HttpRequest[], seconds: number): Promise<Summary> {
  using folder = mkdtempDisposableSync(join(tmpdir(), "rhea-wrk-"));
  const file = join(folder.path, "requests");
  writeFileSync(file, requests.map(textOf).join("\0"));
  const { stdout } = await promisify(execFile)("wrk", [
    "-t1",
    "-c256",
    `-d${seconds}`,
    "--timeout=30",
    "-s",
    SCRIPT,
    url,
    "--",
    file,
  ]);
  const summary = JSON.parse(stdout.slice(stdout.lastIndexOf("{"))) as Summary;
  if (summary.errors > 0) throw new Error(`${summary.errors} requests failed:\n${stdout}`);
  return summary;
}
