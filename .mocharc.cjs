// `npx mocha 'raft/src/**/*.test.ts'` runs some tests from their sources; scripts/test.mjs compiles and runs whole
// suites.
module.exports = {
  ...require("./scripts/mocha/options.cjs"),
  "node-option": ["conditions=rhea-source", "import=tsx"],
};
