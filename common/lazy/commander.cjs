// Loads commander on first use. Bundlers follow this `require`, but not one from `createRequire`.
exports.loadCommander = () => require("commander");
