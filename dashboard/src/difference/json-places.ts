/** Names the object or array that each line of indented JSON belongs to. */

/** Fields by which people tell the objects of a list apart. */
const IDENTIFIER = /^\s*"(name|id|key)": (.{1,60}?),?$/;

interface Container {
  readonly path: string;
  readonly isArray: boolean;
  members: number;
  identifier?: string;
}

/** `lines`: as `renderValue` indents JSON. Gives texts such as `servers[1] (name "b")`, and "" at the top level. */
export function jsonPlaces(lines: readonly string[]): string[] {
  const open: Container[] = [];
  const containers = lines.map((line) => {
    if (/^\s*[\]}]/.test(line)) return open.pop();
    const parent = open.at(-1);
    const [, field, value] = IDENTIFIER.exec(line) ?? [];
    if (!/[[{]$/.test(line)) {
      if (parent !== undefined) parent.members++;
      if (parent !== undefined && field !== undefined) parent.identifier ??= `${field} ${value ?? ""}`;
      return parent;
    }
    const step = parent?.isArray === true ? `[${parent.members++}]` : `.${/"(.*)":/.exec(line)?.[1] ?? ""}`;
    const path = parent === undefined ? "" : (parent.path + step).replace(/^\./, "").slice(-200);
    open.push({ path, isArray: line.endsWith("["), members: 0 });
    return open.at(-1);
  });
  return containers.map((each) =>
    each?.path && each.identifier ? `${each.path} (${each.identifier})` : (each?.path ?? ""),
  );
}
