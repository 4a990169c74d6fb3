// `npm run check:workflows`: lints .github/workflows. It is separate from `npm run check`, which needs only Node.
import { spawnSync } from "node:child_process";
import { ROOT } from "./setup.mjs";

const { status, error } = spawnSync("actionlint", { cwd: ROOT, stdio: "inherit" });
if (error !== undefined) {
  console.error(`cannot run actionlint: ${error.message}`);
  console.error("next step: go install github.com/rhysd/actionlint/cmd/actionlint@v1.7.12, and add it to PATH");
}
console.log(status === 0 ? "1 passed, 0 failed" : "0 passed, 1 failed");
process.exitCode = status === 0 ? 0 : 1;
