/** The expiry of a TLS file in Unix seconds, from the file itself and from a server's metrics. */
import { X509Certificate } from "node:crypto";
import { readFileSync } from "node:fs";
import { metricsOf } from "./probes.js";

export const expiryIn = (file: string): number => Date.parse(new X509Certificate(readFileSync(file)).validTo) / 1_000;

/** NaN if the server exports none for that file. */
export async function exportedExpiry(statusAddress: string, file: string): Promise<number> {
  const lines = (await metricsOf(statusAddress)).split("\n");
  const found = lines.find((line) => line.includes("_certificate_expiry_timestamp_seconds{") && line.includes(file));
  return Number(found?.split(" ").at(-1));
}
