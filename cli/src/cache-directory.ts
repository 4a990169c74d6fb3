import { join } from "node:path";

/** Where the commands keep what they can get again. Empty: nowhere. */
export function cacheDirectory(env: Readonly<Record<string, string | undefined>>): string {
  const { RHEA_CACHE_DIR, XDG_CACHE_HOME = "", HOME = "" } = env;
  if (RHEA_CACHE_DIR !== undefined) return RHEA_CACHE_DIR;
  if (XDG_CACHE_HOME !== "") return join(XDG_CACHE_HOME, "rhea");
  return HOME === "" ? "" : join(HOME, ".cache", "rhea");
}
