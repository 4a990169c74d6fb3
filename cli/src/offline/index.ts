/**
 * offline: `rheactl offline`, which inspects the directory of a stopped store or PD member. It is loaded on demand,
 * needs no cluster, never writes there, and refuses while a process holds the directory.
 */
export { logDump, logVerify } from "./log-commands.js";
export { dataExport, dataList } from "./data-commands.js";
export { dataVerify, regionList } from "./check-commands.js";
export { proceduresCheck } from "./procedures.js";
