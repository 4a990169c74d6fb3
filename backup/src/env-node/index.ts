export { nodeObjectCodec } from "./node-codec.js";
export { openObjectStore } from "./open-object-store.js";
export { scratchFiles } from "./scratch-files.js";
