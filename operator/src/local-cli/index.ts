/**
 * local-cli: the program behind `rhea` and `npm start`: options, signals and the terminal. `platforms/process` runs the
 * cluster. This code is bundled, so it never locates files by `import.meta.url`: the mains pass in an `Installation`.
 */
export { runLocalCli } from "./main.js";
