// The options of every mocha run, from sources (.mocharc.cjs) or compiled (scripts/test.mjs).
module.exports = {
  require: ["./scripts/mocha/setup.mjs"],
  reporter: "./scripts/mocha/reporter.cjs",
  timeout: 20_000,
  slow: 1_000,
  "forbid-pending": process.env.RHEA_REQUIRE_TOOLS === "true", // in CI, a missing tool fails its tests
  diff: false, // node:assert prints its own
};
