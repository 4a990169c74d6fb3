/** Parses the location of a backup repository. A mistyped URL must not become a local directory. */
import { resolve } from "node:path";
import { fileURLToPath } from "node:url";
import { RheaError } from "@rhea/common";
import { expandHome } from "@rhea/common/env-node";

export interface S3Location {
  readonly kind: "s3";
  readonly bucket: string;
  /** Empty, or ends with a slash. */
  readonly prefix: string;
}

function invalidLocation(text: string, problem: string): RheaError {
  const redacted = text.replace(/\/\/.*@/s, "//***@").replace(/\?.*/s, "?***");
  return new RheaError("INVALID_ARGUMENT", `backup location ${JSON.stringify(redacted)}: ${problem}`);
}

function parseS3(text: string): S3Location {
  const [bucket = "", ...parts] = text.slice("s3://".length).replace(/\/+$/, "").split("/");
  if (!/^[a-z\d]([\w.-]*[a-z\d])?$/i.test(bucket) || text.includes("?")) {
    throw invalidLocation(
      text,
      "expected s3://BUCKET/PREFIX; give the server with --s3-endpoint, and credentials in AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY",
    );
  }
  if (parts.some((part) => ["", ".", ".."].includes(part)))
    throw invalidLocation(text, 'the prefix has an empty, "." or ".." part');
  return { kind: "s3", bucket, prefix: parts.map((part) => `${part}/`).join("") };
}

/** Accepts `s3://BUCKET[/PREFIX]`, `file:///PATH` or a path. Throws INVALID_ARGUMENT. */
export function parseLocation(text: string): S3Location | { readonly kind: "directory"; readonly path: string } {
  if (text !== text.trim() || /[\p{Cc}\p{Cf}]/u.test(text))
    throw invalidLocation(text, "remove the surrounding spaces or invisible characters");
  if (/^s3:\/\//i.test(text)) return parseS3(text);
  if (/^file:\/\/[^?#]+$/i.test(text)) {
    try {
      return { kind: "directory", path: resolve(fileURLToPath(text)) };
    } catch (error) {
      throw invalidLocation(text, `expected file:///ABSOLUTE/PATH: ${RheaError.from(error).message}`);
    }
  }
  if (text === "" || /^[a-z][a-z\d+]+:|^s3;?\/\/|:\/\//i.test(text)) {
    throw invalidLocation(
      text,
      "expected a directory or s3://BUCKET/PREFIX; for other S3-compatible storage add --s3-endpoint URL, and start a directory name that has a colon with ./",
    );
  }
  return { kind: "directory", path: resolve(expandHome(text)) };
}
