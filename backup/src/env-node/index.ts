export { nodeObjectCodec } from "./node-codec.js";
export { openObjectStore } from "./open-object-store.js";
