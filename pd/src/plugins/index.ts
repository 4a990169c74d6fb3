/**
 * plugins: handlers, checkers and schedulers that users write (docs/guides/pd-plugins.md). They see copies and return wishes; PD plans the steps itself.
 * Called by the planner and the pipeline, on the event loop. It reads no files, and is no sandbox.
 */
export { makePlugins } from "./plugin.js";
export type { Plugins } from "./plugin.js";
export { PluginRunner } from "./runner.js";
