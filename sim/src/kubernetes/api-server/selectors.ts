/** Label selectors, as far as the operator uses them. */
import type { StoredObject } from "./json.js";

/** Says whether an object is meant. */
export type Selector = (object: StoredObject) => boolean;

/** Compiles a namespace and `name=value`; absent ones mean every object. Throws on any other syntax. */
export function compileSelector(options: {
  readonly namespace?: string | undefined;
  readonly labelSelector?: string | undefined;
}): Selector {
  const { namespace = "", labelSelector = "" } = options;
  const [, name, value] = /^([\w./-]+)=([\w.-]+)$/.exec(labelSelector) ?? [];
  if (name === undefined && labelSelector !== "")
    throw new Error(`label selector "${labelSelector}" is not understood by the simulated API server`);
  return ({ metadata }) =>
    (namespace === "" || metadata.namespace === namespace) && (name === undefined || metadata.labels?.[name] === value);
}
