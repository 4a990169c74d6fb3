/**
 * Finds the nulls that an unset variable has left in a manifest. Pure.
 *
 * Client-side `kubectl apply`, which Argo CD uses too, takes a null for the removal of its field, so no CRD rule can
 * see it. It survives only in the annotation in which kubectl keeps the manifest.
 */

export const LAST_APPLIED = "kubectl.kubernetes.io/last-applied-configuration";
const SHOWN = 5;

/** Names and list indexes below `spec`. */
export type FieldPath = readonly string[];

interface AppliedObject {
  readonly metadata?: { readonly annotations?: Readonly<Record<string, string>> | undefined } | undefined;
  readonly spec: object;
}

export const fieldAt = (value: unknown, path: FieldPath): unknown =>
  path.reduce(
    (parent, name) => (Object.hasOwn(parent ?? {}, name) ? Reflect.get(Object(parent), name) : undefined),
    value,
  );

function nullsIn(value: unknown, path: FieldPath): FieldPath[] {
  if (value === null) return [path];
  return typeof value === "object" ? Object.entries(value).flatMap(([name, one]) => nullsIn(one, [...path, name])) : [];
}

/** The fields that are null in the last applied manifest, and that nobody has set since, such as by a patch. */
export function droppedNulls({ metadata, spec }: AppliedObject): FieldPath[] {
  const manifest = metadata?.annotations?.[LAST_APPLIED];
  if (manifest?.includes("null") !== true) return [];
  try {
    const nulls = nullsIn(fieldAt(JSON.parse(manifest), ["spec"]), []);
    return nulls.filter((path) => fieldAt(spec, path) === undefined);
  } catch {
    return []; // kubectl has not written this annotation, and cannot apply over it
  }
}

/** The nulls in and below a field at the top of the spec, also those that kubectl has dropped. */
export function nullsWithin(object: AppliedObject, name: string): FieldPath[] {
  return [
    ...nullsIn(fieldAt(object.spec, [name]), [name]),
    ...droppedNulls(object).filter(([first]) => first === name),
  ];
}

/** `effect`: what the operator does about them. */
export function nullMessage(paths: readonly FieldPath[], effect: string): string {
  const names = paths.slice(0, SHOWN).map((path) => ["spec", ...path].join(".").slice(0, 200));
  const more = paths.length > SHOWN ? ` and ${paths.length - SHOWN} more` : "";
  const what = `${names.join(", ")}${more} ${paths.length === 1 ? "is" : "are"} null in the applied manifest`;
  return `${what}, so ${effect}: apply it with a value there, or without the field`;
}
