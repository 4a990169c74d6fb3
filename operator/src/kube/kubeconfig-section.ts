import { resolve } from "node:path";
import { RheaError } from "@rhea/common";
import { readUserFile } from "@rhea/common/env-node";

/**
 * A mapping in a kubeconfig. As in Go, null and empty values count as unset. Reading a field of the wrong type throws
 * INVALID_CONFIG.
 */
export class Section {
  readonly fields: Readonly<Record<string, unknown>>;
  readonly #directory: string;
  readonly #prefix: string;

  /** Relative paths start at `directory`. In messages, `prefix` precedes a field's name. */
  constructor(value: unknown, directory: string, prefix = "") {
    if (typeof value !== "object" || Array.isArray(value))
      throw new RheaError("INVALID_CONFIG", `${prefix.replace(/[.: ]+$/, "")} must be a mapping`);
    this.fields = { ...value };
    this.#directory = directory;
    this.#prefix = prefix;
  }

  invalid(key: string, problem: string): RheaError {
    return new RheaError("INVALID_CONFIG", `${this.#prefix}${key} ${problem}`);
  }

  text(key: string): string | undefined {
    const value = this.fields[key] ?? "";
    if (typeof value !== "string") throw this.invalid(key, "must be a string");
    return value === "" ? undefined : value;
  }

  /** Also accepts the booleans of YAML 1.1, which kubectl reads. */
  flag(key: string): boolean {
    const value = this.fields[key] ?? false;
    if (typeof value === "boolean") return value;
    if (typeof value === "string" && /^(y|yes|on|n|no|off)$/i.test(value)) return /^(y|on)/i.test(value);
    throw this.invalid(key, "must be true or false");
  }

  path(key: string): string | undefined {
    const path = this.text(key);
    return path === undefined ? undefined : resolve(this.#directory, path);
  }

  /** Decodes `KEY-data`, or reads the file that `KEY` names. */
  pem(key: string): string | undefined {
    const [data, path] = [this.text(`${key}-data`), this.path(key)];
    if (data !== undefined) return Buffer.from(data, "base64").toString();
    return path === undefined ? undefined : readUserFile(path).toString();
  }

  texts(key: string): string[] {
    return this.#list(key).map((item) => {
      if (item !== null && typeof item !== "string") throw this.invalid(key, "must be a list of strings");
      return item ?? "";
    });
  }

  section(key: string): Section {
    return new Section(this.fields[key] ?? null, this.#directory, `${this.#prefix}${key}.`);
  }

  sections(key: string): Section[] {
    return this.#list(key).map((item, i) => new Section(item, this.#directory, `${this.#prefix}${key}[${i}].`));
  }

  #list(key: string): readonly unknown[] {
    const value = this.fields[key] ?? [];
    if (!Array.isArray(value)) throw this.invalid(key, "must be a list");
    return value;
  }
}
