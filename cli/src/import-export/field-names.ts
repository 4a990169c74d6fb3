/**
 * Lists the field names of a JSON object with their repetitions, which `JSON.parse` hides. `json` must be a valid JSON
 * object.
 */
export function fieldNames(json: string): string[] {
  const names: string[] = [];
  let depth = 0;
  let isNameNext = true;
  for (let at = 0; at < json.length; at++) {
    const char = json[at];
    if (char === "{" || char === "[") depth++;
    else if (char === "}" || char === "]") depth--;
    else if (char === ",") isNameNext = depth === 1;
    else if (char === '"') {
      const start = at++;
      while (json[at] !== '"') at += json[at] === "\\" ? 2 : 1;
      if (isNameNext) names.push(JSON.parse(json.slice(start, at + 1)) as string);
      isNameNext = false;
    }
  }
  return names;
}
