import { RheaError } from "@rhea/common";

const TIMEOUT_MS = 1_500;

/** Reads `/status` of the backup agent at HOST:PORT. Rejects if it does not answer. */
export async function readAgentStatus(address: string): Promise<unknown> {
  const response = await fetch(`http://${address}/status`, {
    redirect: "error",
    signal: AbortSignal.timeout(TIMEOUT_MS),
  });
  const text = await response.text();
  if (!response.ok) throw new RheaError("UNAVAILABLE", `the backup agent at ${address} answered ${response.status}`);
  return JSON.parse(text) as unknown;
}
