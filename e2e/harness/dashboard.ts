/** Runs a command that serves the dashboard. */
import assert from "node:assert/strict";
import { launch, until, type Running } from "./process.js";

export async function launchDashboard(program: string, args: readonly string[]): Promise<Running & { url: string }> {
  const running = launch(program, args);
  const [, url = ""] = await running.says(/^(http:\S+)\n/, 60_000);
  return { ...running, url };
}

/**
 * Checks without a browser that the page's files are served, and waits until each path's response matches its pattern.
 */
export async function checkDashboard(
  program: string,
  args: readonly string[],
  expected: Readonly<Record<string, RegExp>> = {},
): Promise<void> {
  const dashboard = await launchDashboard(program, args);
  const read = async (path: string) => (await fetch(dashboard.url + path)).text();
  try {
    assert.match(await read("main.js"), /Heat map/);
    assert.match(await read("main.css"), /color-scheme/);
    for (const [path, pattern] of Object.entries(expected))
      await until(`${path} matches ${String(pattern)}`, async () => pattern.test(await read(path)));
  } finally {
    await dashboard.stop("SIGTERM");
  }
}
