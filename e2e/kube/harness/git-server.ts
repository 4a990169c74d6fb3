/** A git repository that clients can clone from a loopback port, with git's smart HTTP protocol. */
import { spawn } from "node:child_process";
import { mkdtempSync, rmSync } from "node:fs";
import { createServer } from "node:http";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { listenOnLoopback } from "@rhea/testkit";
import { mustRun } from "./command.js";

export interface GitServer {
  readonly url: string;
  /** The work tree, on branch main. */
  readonly folder: string;
  /** Runs git in the work tree, and returns its trimmed output. */
  git(...args: readonly string[]): Promise<string>;
  close(): void;
}

const CONFIG = ["user.name=Test", "user.email=test@example.com", "commit.gpgSign=false"].flatMap((each) => [
  "-c",
  each,
]);

export async function startGitServer(): Promise<GitServer> {
  const folder = mkdtempSync(join(tmpdir(), "rhea-git-"));
  const git = async (...args: readonly string[]) => (await mustRun("git", ["-C", folder, ...CONFIG, ...args])).trim();
  await git("init", "--initial-branch=main");
  const server = createServer((request, response) => {
    const isDiscovery = request.method === "GET";
    response.setHeader("content-type", `application/x-git-upload-pack-${isDiscovery ? "advertisement" : "result"}`);
    if (isDiscovery) response.write("001e# service=git-upload-pack\n0000");
    const args = ["upload-pack", "--stateless-rpc", ...(isDiscovery ? ["--advertise-refs"] : []), folder];
    const child = spawn("git", args, { stdio: ["pipe", "pipe", "inherit"] });
    request.pipe(child.stdin).on("error", (error) => response.destroy(error));
    child.stdout.pipe(response);
  });
  const port = await listenOnLoopback(server);
  return {
    url: `http://127.0.0.1:${port}/repository.git`,
    folder,
    git,
    close() {
      server.close();
      rmSync(folder, { recursive: true, force: true });
    },
  };
}
