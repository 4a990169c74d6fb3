/** Whether this installation can store data in LevelDB, which takes Rhea's build of its binding. */
import { join } from "node:path";
import { pathToFileURL } from "node:url";
import type { Installation } from "./command.js";

interface Installer {
  readonly installBinding: (options: { readonly warn: (cause: string) => void }) => Promise<boolean>;
}

/** Compiles the binding if it is missing. Resolves with the cause and the remedy if that fails. */
export async function bindingProblem({ root }: Installation): Promise<string | undefined> {
  const { installBinding } = (await import(pathToFileURL(join(root, "binding/install.mjs")).href)) as Installer;
  let problem: string | undefined;
  await installBinding({ warn: (cause) => (problem = cause) });
  return problem;
}
