/** Evaluates the `matchExpressions` of label and node selectors. */

export interface Requirement {
  readonly key: string;
  readonly operator: string;
  readonly values?: readonly string[];
}

export function meets(value: string | undefined, { operator, values }: Requirement): boolean {
  const listed = listOf(values);
  switch (operator) {
    case "In":
      return listed.some((each) => each === value);
    case "NotIn":
      return listed.every((each) => each !== value);
    case "Exists":
      return value !== undefined;
    case "DoesNotExist":
      return value === undefined;
    case "Gt":
      return Number(value) > Number(listed[0]);
    case "Lt":
      return Number(value) < Number(listed[0]);
    default:
      return false;
  }
}

/**
 * The CRD does not validate a template. A malformed one is reported when a pod is made, and must not stop the reconcile
 * here.
 */
export function listOf<T>(list: readonly T[] | undefined): readonly T[] {
  return Array.isArray(list) ? (list as readonly (T | null)[]).filter((item) => item !== null) : [];
}
