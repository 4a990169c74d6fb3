/** A user's TypeScript project with `"module": "commonjs"`. Tests only. */
import { inClone } from "./page.js";

/** Node's arguments. Before TypeScript 6, `commonjs` implies the `node10` resolution, which ignores `exports`. */
export const COMMONJS_COMPILER: readonly string[] = [
  inClone("node_modules/typescript/bin/tsc"),
  ...["--strict", "--target", "es2022", "--module", "commonjs"],
  ...["--moduleResolution", "node10", "--ignoreDeprecations", "6.0"],
  ...["--types", "node", "--typeRoots", inClone("node_modules/@types")],
];

/** A program that takes PD's address and a timeout, and prints the value of the key `a` or an error code. */
export const commonJsProgram = (connectFrom: string, errorFrom: string): string => `
  import { connect } from "${connectFrom}";
  import { RheaError } from "${errorFrom}";
  async function main() {
    const kv = await connect({ pd: [process.argv[2]], timeoutMs: Number(process.argv[3]) });
    // @ts-expect-error the client is typed
    () => kv.put(1, 2);
    console.log(String(await kv.get("a")));
    await kv.close();
  }
  main().catch((error) => console.log(error instanceof RheaError ? error.code : error));`;
