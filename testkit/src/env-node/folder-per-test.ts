import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";

/**
 * For a `describe` whose tests need the real disk. Returns a function that builds paths in a fresh folder for each
 * test. The folder is removed by an `afterEach`, so declare those that close its files before this.
 */
export function folderPerTest(): (...names: string[]) => string {
  return temporaryFolder(afterEach);
}

/** The same with one folder for all tests of a `describe`. It is removed after the suite's other hooks. */
export function folderPerSuite(): (...names: string[]) => string {
  return temporaryFolder((remove) =>
    before(function () {
      this.test?.parent?.afterAll(remove);
    }),
  );
}

function temporaryFolder(atEnd: (remove: () => void) => void): (...names: string[]) => string {
  let folder: string | undefined;
  atEnd(() => {
    if (folder !== undefined) rmSync(folder, { recursive: true });
    folder = undefined;
  });
  return (...names) => join((folder ??= mkdtempSync(join(tmpdir(), "rhea-test-"))), ...names);
}
