/** Finds repeated items in linear time. The validator's `uniqueItems` compares every pair of objects. */
import { spend } from "./budget.js";
import { isContainer, type Json } from "./json.js";

/** The length of the value's longest array that has two equal items, or 0. The value's numbers must be doubles. */
export function longestWithDuplicates(value: Json): number {
  const ids = new Map<string, number>();
  let longest = 0;
  /** The same for equal values. A container's is an array of one number, so that it equals no scalar. */
  const identities: [number][] = [];
  const identify = (json: Json, isItem: boolean): unknown => {
    spend(2);
    if (!isContainer(json)) return json;
    let members: unknown[];
    if (Array.isArray(json)) {
      members = json.map((item) => identify(item, true));
      if (new Set(members).size < members.length) longest = Math.max(longest, members.length);
    } else {
      const names = Object.keys(json).sort();
      members = names.flatMap((name) => [name, identify(json[name] ?? null, isItem)]);
    }
    if (!isItem) return undefined;
    spend(10 + 2 * members.length);
    const id = ids.getOrInsert(`${Array.isArray(json)}${JSON.stringify(members)}`, ids.size);
    return (identities[id] ??= [id]);
  };
  identify(value, false);
  return longest;
}
