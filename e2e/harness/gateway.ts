import { PROGRAMS, launch, type Running } from "./process.js";

/** Starts a `rhea-gateway` without TLS. */
export async function launchGateway(pd: string, ...flags: string[]): Promise<Running & { readonly url: string }> {
  const running = launch(PROGRAMS.gateway, ["--pd", pd, "--address", "127.0.0.1:0", ...flags]);
  const [, url = ""] = await running.says(/ready: url (\S+),/, 60_000);
  return { ...running, url };
}
