/** What an agent is told about its cluster's role, and how it reads the location. */
import { RheaError } from "@rhea/common";
import type { AgentOptions } from "../agent/agent.js";
import { within } from "../agent/cancellation.js";
import type { SiteRecord } from "../repository/sites.js";
import type { FollowerOptions } from "./follower.js";
import { refusal } from "./local-site.js";
import type { FailoverMargins } from "./promotion.js";

/** A location that hangs must not keep a cluster closed. */
const LOCATION_LIMIT_MS = 10_000;

export interface RoleOptions extends FollowerOptions, FailoverMargins, Pick<AgentOptions, "signal"> {
  /** The role that the cluster should have. It changes only once the other site agrees. */
  readonly isStandby?: boolean | undefined;
  /** With `isStandby`: opens the standby for clients. Their writes are discarded once it is no longer set. */
  readonly isDrill?: boolean | undefined;
  /** Whom a new standby follows, if unrelated clusters share the location. */
  readonly sourceClusterId?: number | undefined;
  /** Promotes a standby without the primary's consent, if this is the current epoch. */
  readonly failoverFromEpoch?: number | undefined;
}

/** The published records, or why they could not be read. */
export type Sites = readonly SiteRecord[] | RheaError;

export function readable(sites: Sites): readonly SiteRecord[] {
  if (sites instanceof RheaError) throw sites;
  return sites;
}

export function fromLocation<T>({ env }: RoleOptions, work: Promise<T>): Promise<T> {
  const late = () => refusal("UNAVAILABLE", `the location has not answered in ${LOCATION_LIMIT_MS / 1000} s`);
  return within(env.scheduler, LOCATION_LIMIT_MS, work, late);
}
