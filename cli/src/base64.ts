import { RheaError } from "@rhea/common";

/** Decodes base64 strictly; padding is optional. Throws INVALID_ARGUMENT, which names `what`. */
export function decodeBase64(text: string, what: string): Buffer {
  const bytes = Buffer.from(text, "base64");
  const canonical = bytes.toString("base64");
  if (canonical === text || canonical.replace(/=+$/, "") === text.replace(/=+$/, "")) return bytes;
  throw new RheaError("INVALID_ARGUMENT", `${what} is not base64`);
}
