/**
 * Region health and traffic rates, derived from PD's responses. Shared by the dashboard and `rheactl top`, `stores` and
 * `regions`.
 */
export type { RegionState } from "../api.js";
export { followerRates, regionRates, storeRates, sumRates, type Rates } from "./rates.js";
export { healthText, scanRegions, summarizeRegions, type RegionScan } from "./regions.js";
