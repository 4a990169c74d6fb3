// Loads winston on first use. Bundlers follow this `require`, but not one from `createRequire`.
exports.loadWinston = () => require("winston");
