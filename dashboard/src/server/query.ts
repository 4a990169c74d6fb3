/** Parses the query parameters of the API routes. Each function throws INVALID_ARGUMENT. */
import { RheaError } from "@rhea/common";
import type { Page } from "../api.js";

function invalid(name: string, text: string, expected: string): RheaError {
  return new RheaError("INVALID_ARGUMENT", `${name}: ${JSON.stringify(text)} given, expected ${expected}`);
}

export function numberParam(query: URLSearchParams, name: string): number | undefined {
  const text = query.get(name);
  if (text === null) return undefined;
  if (!/^\d{1,16}$/.test(text)) throw invalid(name, text, "a whole number");
  return Number(text);
}

/** Selects one of `choices` by its key; by default the first. */
export function choiceParam<T>(query: URLSearchParams, name: string, choices: Readonly<Record<string, T>>): T {
  const text = query.get(name);
  const found = Object.entries(choices).find(([key]) => text === null || key === text);
  if (found === undefined) throw invalid(name, text ?? "", `one of ${Object.keys(choices).join(", ")}`);
  return found[1];
}

/** Returns the page at `offset`, or the last page if the list has shrunk below that. */
export function paginate<Row>(all: readonly Row[], query: URLSearchParams, limit: number): Page<Row> {
  const lastPage = Math.max(0, Math.ceil(all.length / limit) - 1);
  const offset = Math.min(numberParam(query, "offset") ?? 0, lastPage * limit);
  return { rows: all.slice(offset, offset + limit), total: all.length, offset, limit };
}
