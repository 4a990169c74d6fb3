/** A team's pod, whose only configuration is its RheaUser's Secret. */
import assert from "node:assert/strict";
import { mkdtempDisposableSync, readFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { go } from "../../harness/clients.js";
import { inClone } from "../../harness/page.js";
import { image } from "./images.js";
import type { Lane } from "./lane.js";

/** Starts the pod `app`, with the Go program of e2e/clients/driver/team at /programs/team. */
export async function startTeamProgram(team: Lane): Promise<void> {
  const container = {
    name: "main",
    image: image(),
    command: ["node", "-e", "process.on('SIGTERM', () => process.exit()); setInterval(() => {}, 1e6)"],
    volumeMounts: [
      { name: "rhea", mountPath: "/var/run/rhea" },
      { name: "programs", mountPath: "/programs" },
    ],
  };
  const volumes = [
    { name: "rhea", secret: { secretName: "app-rhea" } },
    { name: "programs", emptyDir: {} },
  ];
  const spec = { containers: [container], volumes };
  await team.apply({ apiVersion: "v1", kind: "Pod", metadata: { name: "app" }, spec });
  using folder = mkdtempDisposableSync(join(tmpdir(), "rhea-team-"));
  const program = join(folder.path, "team");
  await go(["build", "-o", program, "./team"], inClone("e2e/clients/driver"));
  await team.runs("app", 90_000);
  const save = `fs.writeFileSync("/programs/team", fs.readFileSync(0, "utf8"), { encoding: "base64", mode: 0o755 })`;
  const saved = await team.exec("app", ["node", "-e", save], { input: readFileSync(program, "base64") });
  assert.equal(saved.code, 0, saved.err);
}

/**
 * Runs the program of {@link startTeamProgram} below the prefix `NAMESPACE/NAME/`. The result stops it and returns its
 * output, or throws if the program has failed.
 */
export function runTeamProgram(team: Lane, mode: "witness" | "load", name: string): () => Promise<string> {
  const prefix = `${team.namespace}/${name}/`;
  const ended = team.exec("app", ["/programs/team", mode, prefix], { timeoutMs: 30 * 60_000 });
  return async () => {
    await team.exec("app", ["rheactl", "put", `${prefix}stop`, "now"]);
    const { code, out, err } = await ended;
    assert.equal(code, 0, out + err);
    return out.trim();
  };
}
