/** difference: compares two values line by line, for the dashboard's history and for the previews of `rheactl`. */
export type { Difference, DifferenceLine } from "../api.js";
export { valueDifference } from "./value-difference.js";
