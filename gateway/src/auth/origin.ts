import type { IncomingHttpHeaders } from "node:http";
import { Problem } from "../http/problem.js";

/** Prevents cross-site request forgery. Browsers leave Origin out of some requests, but not Sec-Fetch-Site. */
export function refuseForeignOrigin(headers: IncomingHttpHeaders, scheme: "http" | "https"): void {
  const { host = "", origin, "sec-fetch-site": site = "none" } = headers;
  if ((origin !== undefined && origin !== `${scheme}://${host}`) || (site !== "none" && site !== "same-origin"))
    throw new Problem("PERMISSION_DENIED", `requests from web pages of another origin (${origin ?? site}) are refused`);
}
