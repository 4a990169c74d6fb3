// The CommonJS copy of a package. Node itself can `require` the ES modules, but Jest cannot, and TypeScript's `node16`
// refuses their declarations in a CommonJS project.
import { transformSync } from "esbuild";

/** A relative import of one of the package's own modules, in code or in a declaration. */
const OWN_MODULE = /((?:\bfrom |\bimport[ (]|\brequire\()"\.\.?\/[^"]*)\.js"/g;

/** @param {string} path of a `.js` or `.d.ts` file */
const commonJsPath = (path) => path.replace(/\.js$/, ".cjs").replace(/\.d\.ts$/, ".d.cts");

/**
 * Returns the files, and beside each module and declaration its CommonJS form.
 *
 * @param {Map<string, Buffer>} files
 * @returns {Map<string, Buffer>}
 */
export function withCommonJs(files) {
  const all = new Map(files);
  for (const [path, data] of files) {
    if (commonJsPath(path) === path) continue;
    const text = path.endsWith(".js") ? toCommonJs(path, data.toString()) : data.toString();
    all.set(commonJsPath(path), Buffer.from(text.replace(OWN_MODULE, '$1.cjs"')));
  }
  return all;
}

/**
 * @param {string} path
 * @param {string} code
 */
function toCommonJs(path, code) {
  return transformSync(code.replaceAll("import.meta.url", 'require("node:url").pathToFileURL(__filename).href'), {
    // With this extension, default imports of CommonJS packages mean what they mean in Node.
    sourcefile: path.replace(/\.js$/, ".mjs"),
    format: "cjs",
    platform: "node",
    target: "node26",
    supported: { "dynamic-import": false },
    banner: '"use strict";',
  }).code;
}

/**
 * Returns the conditions of an entry point. Node (`module-sync`) and bundlers (`module`) always get the ES module, so
 * that an application that uses both `import` and `require` loads one copy.
 *
 * @param {Record<string, string>} entry
 */
export function conditionsOf({ types, default: code = "" }) {
  const required = { types: types && commonJsPath(types), default: commonJsPath(code) };
  return { "module-sync": code, module: code, require: required, types, default: code };
}
