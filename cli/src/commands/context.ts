/** What a command works with. */
import { createInterface } from "node:readline";
import { RheaError } from "@rhea/common";
import type { Admin, RheaClient } from "@rhea/client";
import type { CliEnvironment } from "../environment.js";
import { renderJson, renderTable, write, type OutputFormat } from "../output.js";

export interface CommandContext {
  readonly cli: CliEnvironment;
  readonly output: OutputFormat;
  readonly timeoutMs: number;
  /** Connects to the stores and PD; closed when the command ends. */
  client(): Promise<RheaClient>;
  /** Connects to PD alone; closed when the command ends. */
  admin(): Promise<Admin>;
}

/** Prints a result: the JSON value, or the text. */
export async function printText(
  { cli, output }: Pick<CommandContext, "cli" | "output">,
  json: unknown,
  text: string | Uint8Array,
): Promise<void> {
  await write(cli.stdout, output === "json" ? renderJson(json) : text);
}

/** Prints a result: the JSON value, or the table. */
export async function print(
  context: CommandContext,
  json: unknown,
  headers: readonly string[],
  rows: readonly (readonly (string | number)[])[],
): Promise<void> {
  const text = context.output === "json" ? renderJson(json) : renderTable(headers, rows);
  await write(context.cli.stdout, text);
}

/** Asks a question on stderr; undefined if standard input ends without an answer. */
export async function ask({ stderr, stdin }: CliEnvironment, question: string): Promise<string | undefined> {
  stderr.write(question);
  const lines = createInterface({ input: stdin });
  try {
    for await (const line of lines) return line.trim();
    return undefined;
  } finally {
    lines.close();
  }
}

/** Reads a whole number of an argument. Throws INVALID_ARGUMENT. */
export function wholeNumber(text: string, what: string, min = 1): number {
  const value = Number(text);
  if (Number.isSafeInteger(value) && value >= min && text.trim() !== "") return value;
  throw new RheaError(
    "INVALID_ARGUMENT",
    `${what}: ${JSON.stringify(text)} given, expected a whole number of at least ${min}`,
  );
}

/** As {@link wholeNumber}, for an option that may be absent. */
export function optionalNumber(text: string | undefined, what: string): number | undefined {
  return text === undefined ? undefined : wholeNumber(text, what);
}

/** Bytes of an argument: UTF-8, or decoded from base64 where asked for. Throws INVALID_ARGUMENT. */
export function fromText(text: string, isBase64: boolean): Buffer {
  if (!isBase64) return Buffer.from(text);
  const bytes = Buffer.from(text, "base64");
  if (bytes.toString("base64").replace(/=+$/, "") === text.replace(/=+$/, "")) return bytes;
  throw new RheaError("INVALID_ARGUMENT", `${JSON.stringify(text)}: it is not base64`);
}
