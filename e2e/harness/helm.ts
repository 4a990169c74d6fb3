/** Renders charts with the real Helm. Tests only. */
import { execFileSync } from "node:child_process";
import { parseAllDocuments } from "yaml";
import { inClone } from "./page.js";

export const CHART = inClone("charts/rhea");

export interface Manifest<Spec = unknown> {
  readonly kind: string;
  readonly metadata: {
    readonly name: string;
    readonly namespace?: string;
    readonly labels?: Readonly<Record<string, string>>;
    readonly annotations?: Readonly<Record<string, string>>;
  };
  readonly spec: Spec;
}

/** Renders the release `rhea` in `rhea-system`. Throws if Helm fails or the output has a duplicate key. */
export function render(values: object, chart = CHART, ...flags: readonly string[]): Manifest[] {
  const args = ["template", "rhea", chart, "--namespace=rhea-system", "--kube-version=1.34.0", "--values=-", ...flags];
  const text = execFileSync("helm", args, { input: JSON.stringify(values), encoding: "utf8", stdio: "pipe" });
  return parseAllDocuments(text).flatMap((document) => {
    if (document.errors[0] !== undefined) throw document.errors[0];
    return (document.toJS() as Manifest | null) ?? [];
  });
}
