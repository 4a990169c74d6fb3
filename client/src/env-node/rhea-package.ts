/** What `import ... from "rhea"` gives: both entry points of the client. */
export * from "../index.js";
export * from "./index.js";
export { connect } from "./index.js"; // both have it, and this one needs no dynamic import
