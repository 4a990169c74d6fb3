import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";

/**
 * For a `describe` whose tests need the real disk. Returns a function that builds paths in a fresh folder for each
 * test. The folder is removed by an `afterEach`, so declare those that close its files before this.
 */
export function folderPerTest(): (...names: string[]) => string {
  let folder: string | undefined;
  afterEach(() => {
    if (folder !== undefined) rmSync(folder, { recursive: true });
    folder = undefined;
  });
  return (...names) => join((folder ??= mkdtempSync(join(tmpdir(), "rhea-test-"))), ...names);
}
