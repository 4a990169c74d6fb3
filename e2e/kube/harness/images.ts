/** The images that the runner has loaded. */
import { pathToFileURL } from "node:url";
import type { connect } from "@rhea/client/env-node";
import { note } from "./notes.js";

function variable(name: string): string {
  const value = process.env[name];
  if (value !== undefined && value !== "") return value;
  throw new Error(`${name} is not set: run specs with \`npm run test:kube\``);
}

/** The image under test, with its tag. */
export function image(): string {
  return variable("RHEA_IMAGE");
}

function variableOrSkip(context: Mocha.Context, name: string): string {
  if (process.env[name] === undefined) {
    note("skipped", `the previous release is missing: ${name} is not set`);
    context.skip();
  }
  return variable(name);
}

/** The previous release's image; skips the test, or the spec in its `before`, where there is none (a shallow clone). */
export function previousImage(context: Mocha.Context): string {
  return variableOrSkip(context, "RHEA_PREVIOUS_IMAGE");
}

/** The path of the previous release's chart. Skips as {@link previousImage} does. */
export function previousChart(context: Mocha.Context): string {
  return variableOrSkip(context, "RHEA_PREVIOUS_CHART");
}

/** The `connect` of the previous release's client. Skips as {@link previousImage} does. */
export async function previousConnect(context: Mocha.Context): Promise<typeof connect> {
  const entry = pathToFileURL(`${variableOrSkip(context, "RHEA_PREVIOUS_BUILD")}/client/dist/env-node/index.js`);
  return ((await import(entry.href)) as { connect: typeof connect }).connect;
}

/** An image that nobody has, so that it can never be pulled. */
export function brokenImage(): string {
  return "rhea.invalid/nowhere/rhea:0.0.0";
}
