/** Loads the AWS SDK on first use, so that a command without S3 does not pay for it. The import must stay dynamic. */
import type { sdk } from "./sdk.js";

/** scripts/setup/bundle.mjs keeps the SDK out of the programs by matching this exact specifier in this directory. */
export async function loadSdk(): Promise<typeof sdk> {
  return (await import("./sdk.js")).sdk;
}
