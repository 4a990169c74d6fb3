import type { sdk } from "./sdk.js";

export async function loadSdk(): Promise<typeof sdk> {
  return (await import("./sdk.js")).sdk;
}
