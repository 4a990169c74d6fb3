/** examples/spring as a project outside the clone. Tests only. */
import { cpSync, globSync, readFileSync, writeFileSync } from "node:fs";
import { basename, join } from "node:path";
import { buildJava } from "../harness/java.js";
import { inClone } from "../harness/page.js";

/** Copies the example into the folder, with its sources edited, and builds it offline. Returns Maven's output too. */
export async function buildExample(
  folder: string,
  args: readonly string[],
  { env = {}, edit = (text) => text }: { env?: NodeJS.ProcessEnv; edit?: (text: string) => string } = {},
): Promise<{ jar: string; output: string }> {
  cpSync(inClone("examples/spring"), folder, { recursive: true, filter: (path) => basename(path) !== "target" });
  for (const file of globSync("src/**/*.*", { cwd: folder }))
    writeFileSync(join(folder, file), edit(readFileSync(join(folder, file), "utf8")));
  const output = await (await buildJava()).maven(args, folder, env);
  return { jar: join(folder, "target/billing.jar"), output };
}
