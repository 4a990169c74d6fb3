/** A bearer token in a file, which may be replaced at any time. */
import { hash, timingSafeEqual } from "node:crypto";
import { readFile } from "node:fs/promises";
import { RheaError } from "@rhea/common";
import { readTextFile } from "@rhea/common/env-node";

/** Throws INVALID_CONFIG. */
export function requireTokenFile(file: string): void {
  if (readTextFile(file).trim() === "") throw new RheaError("INVALID_CONFIG", `the token file ${file} is empty`);
}

/** An empty file matches no token. Rejects if the file cannot be read. */
export async function isTokenIn(file: string, token: string): Promise<boolean> {
  const wanted = (await readFile(file, "utf8")).trim();
  return wanted !== "" && timingSafeEqual(hash("sha256", wanted, "buffer"), hash("sha256", token, "buffer"));
}
