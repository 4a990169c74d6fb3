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
      const start = at;
      at = closingQuote(json, start);
      if (isNameNext) names.push(unescaped(json.slice(start + 1, at)));
      isNameNext = false;
    }
  }
  return names;
}

function closingQuote(json: string, start: number): number {
  for (let at = json.indexOf('"', start + 1); ; at = json.indexOf('"', at + 1)) {
    let backslashes = 0;
    while (json[at - backslashes - 1] === "\\") backslashes++;
    if (backslashes % 2 === 0) return at;
  }
}

function unescaped(text: string): string {
  return text.includes("\\") ? (JSON.parse(`"${text}"`) as string) : text;
}
