/** The images that the runner has loaded. */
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

/** An image that nobody has, so that it can never be pulled. */
export function brokenImage(): string {
  return "rhea.invalid/nowhere/rhea:0.0.0";
}
