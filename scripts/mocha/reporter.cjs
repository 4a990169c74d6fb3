// The reporter of every mocha run: a dot per test would say nothing, so it prints one line per file's top suite, every
// failure in full, every skipped test by name, and at the very end `N passed, N failed`.
const { writeFileSync } = require("node:fs");
const Mocha = require("mocha");

const { EVENT_RUN_END, EVENT_SUITE_BEGIN, EVENT_TEST_BEGIN, EVENT_TEST_PASS, EVENT_TEST_FAIL, EVENT_TEST_PENDING } =
  Mocha.Runner.constants;
const SLOW_MS = 1_000;
const LEFT_OPEN_MS = 5_000;
/** Of what an error says, in the list of failures. */
const WHY_LENGTH = 400;

/**
 * Reports a run; with the environment variable RHEA_TEST_TOTALS it also writes the totals, what failed, why, and the
 * seed to that file, as JSON. It does so before each test, with its title, so that a run that is stopped or dies still
 * tells.
 */
module.exports = class ClosingLineReporter extends Mocha.reporters.Base {
  /**
   * @param {import("mocha").Runner} runner
   * @param {import("mocha").MochaOptions} options
   */
  constructor(runner, options) {
    super(runner, options);
    /** @type {Map<string, { passed: number, failed: number, ms: number }>} */
    const suites = new Map();
    /** @type {import("mocha").Test[]} */
    const skipped = [];
    /** @type {import("mocha").Test[]} */
    const slow = [];
    let passed = 0;
    let failed = 0;

    const suiteOf = (/** @type {import("mocha").Test | import("mocha").Hook} */ test) => {
      const title = test.titlePath()[0] ?? "";
      const suite = suites.get(title) ?? { passed: 0, failed: 0, ms: 0 };
      suites.set(title, suite);
      return suite;
    };
    const writeTotals = (/** @type {string | undefined} */ running) => {
      const failures = this.failures.map((test) => ({ title: test.fullTitle(), why: firstWords(test.err) }));
      const totals = { passed, failed, skipped: skipped.length, failures, running, seed: process.env.RHEA_TEST_SEED };
      if (process.env.RHEA_TEST_TOTALS) writeFileSync(process.env.RHEA_TEST_TOTALS, JSON.stringify(totals));
    };
    runner.on(EVENT_SUITE_BEGIN, (suite) => writeTotals(suite.fullTitle()));
    runner.on(EVENT_TEST_BEGIN, (test) => writeTotals(test.fullTitle()));
    runner.on(EVENT_TEST_PASS, (test) => {
      passed++;
      const suite = suiteOf(test);
      suite.passed++;
      suite.ms += test.duration ?? 0;
      if ((test.duration ?? 0) >= SLOW_MS) slow.push(test);
    });
    runner.on(EVENT_TEST_FAIL, (test) => {
      failed++; // a failing hook arrives here too, and counts as the failure it is
      suiteOf(test).failed++;
    });
    runner.on(EVENT_TEST_PENDING, (test) => {
      skipped.push(test);
    });
    runner.once(EVENT_RUN_END, () => {
      for (const [title, suite] of suites) {
        const verdict = suite.failed > 0 ? `${suite.failed} FAILED, ${suite.passed} passed` : `${suite.passed} passed`;
        console.log(`  ${title}: ${verdict} (${suite.ms} ms)`);
      }
      for (const test of slow) console.log(`  slow: ${test.fullTitle()} (${test.duration} ms)`);
      for (const test of skipped) console.log(`  skipped: ${test.fullTitle()}`);
      if (this.failures.length > 0) Mocha.reporters.Base.list(this.failures);
      writeTotals(undefined);
      console.log(`${passed} passed, ${failed} failed${skipped.length > 0 ? `, ${skipped.length} skipped` : ""}`);
      // A failed test may have left a server open, which would keep this process and its report waiting.
      if (failed > 0) setTimeout(() => process.exit(1), LEFT_OPEN_MS).unref();
    });
  }
};

/**
 * An error's message on one line.
 *
 * @param {Error | undefined} error
 */
function firstWords(error) {
  const words = (error?.message ?? "").replace(/\s+/g, " ").trim();
  return words.length > WHY_LENGTH ? `${words.slice(0, WHY_LENGTH)}...` : words;
}
