// `npm run check`: everything that judges the code without running it. A new check is one more line in CHECKS.
import { existsSync } from "node:fs";
import { join } from "node:path";
import { runAtMost, runCommand } from "./run-command.mjs";
import { ROOT, setupOrExit } from "./setup.mjs";
import { workspaces } from "./setup/workspaces.mjs";

const AT_ONCE = 2;

/** Folders beside the packages that hold TypeScript, and those of them that are built by themselves. */
const others = ["e2e", "bench", "examples"].filter((folder) => existsSync(join(ROOT, folder)));
const tools = others.filter((folder) => existsSync(join(ROOT, folder, "tsconfig.json")));

/**
 * The checks, longest first. Each is a list of commands that must all succeed.
 *
 * @type {readonly { name: string, commands: readonly (readonly string[])[] }[]}
 */
const CHECKS = [
  { name: "lint", commands: [["oxlint", "-c", "oxlint.config.mjs"]] },
  {
    name: "types",
    commands: [
      ["tsc", "-b", ".", ...tools],
      ["tsc", "-p", "scripts"],
      ["tsc", "-p", "dashboard/src/web"],
    ],
  },
  {
    name: "protos are compatible with the last release",
    commands: ["rhea", "etcd"].map((name) => [
      "buf",
      "breaking",
      `proto/${name}`,
      "--against",
      `proto/released/${name}.binpb`,
    ]),
  },
  { name: "format", commands: [["oxfmt", "--check"]] },
  { name: "dead code", commands: [["knip", "--no-config-hints"]] },
  {
    name: "arrows",
    commands: [
      ["depcruise", "--config", ".dependency-cruiser.cjs", "--output-type", "err-long", ...workspaces(ROOT), ...others],
    ],
  },
  { name: "generated code is fresh", commands: [["node", "scripts/fresh.mjs"]] },
  { name: "API reference", commands: [["node", "scripts/docs.mjs"]] },
  { name: "Go client", commands: [["bash", "clients/check", "go"]] },
  { name: "Java client", commands: [["bash", "clients/check", "java"]] },
  { name: "Python client", commands: [["bash", "clients/check", "python"]] },
  { name: "links", commands: [["node", "scripts/links.mjs"]] },
];

/**
 * Runs every check and prints each with its seconds, and its output when it fails.
 *
 * @returns {Promise<{ passed: number, failures: readonly string[] }>} `failures`: the names of those that failed
 */
async function runChecks() {
  let passed = 0;
  /** @type {string[]} */
  const failures = [];
  await runAtMost(AT_ONCE, CHECKS, async ({ name, commands }) => {
    let seconds = 0;
    for (const command of commands) {
      const result = await runCommand(command);
      seconds += result.seconds;
      if (result.ok && result.output.startsWith("skipped: ")) return console.log(`${name} ${result.output.trimEnd()}`);
      if (result.ok) continue;
      failures.push(name);
      console.log(`FAILED  ${name} (${seconds.toFixed(1)} s): ${command.join(" ")}\n${result.output.trimEnd()}\n`);
      return;
    }
    passed++;
    console.log(`ok      ${name} (${seconds.toFixed(1)} s)`);
  });
  return { passed, failures };
}

await setupOrExit({ build: false });
const { passed, failures } = await runChecks();
console.log(`${passed} passed, ${failures.length} failed`);
process.exitCode = failures.length > 0 ? 1 : 0;
