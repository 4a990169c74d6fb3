/**
 * plugins: user-written handlers, checkers and schedulers (docs/guides/pd-plugins.md). They get copies and return
 * requests; PD plans the steps. Called by the planner and the pipeline, on the event loop. It reads no files, and is no
 * sandbox.
 */
export { makePlugins } from "./plugin.js";
export type { Plugins } from "./plugin.js";
export { PluginRunner } from "./runner.js";
