/**
 * Joins an existing PD: requests a member id from its leader. Called once per data directory, before the storage engine
 * opens.
 */
import { isWrongEndpoint, RheaError, sleep, type Environment } from "@rhea/common";
import { PdMethods, type AddMemberRequestInit } from "@rhea/proto";
import { memberFromProto, type MemberView } from "./member.js";

const CALL_MS = 3_000;
const PAUSE_MS = 250;
/** A log line is written once per this many unanswered attempts. */
const LOG_EVERY = 40;

/** What a joining member knows. */
export interface JoinOptions extends Pick<Environment, "net" | "scheduler" | "logger"> {
  /** Where to ask; at least one. */
  readonly addresses: readonly string[];
  /** The cluster to join; 0: whichever answers. */
  readonly clusterId: number;
  readonly request: Omit<AddMemberRequestInit, "header">;
}

/** The result of joining: the member's ids, and PD's members. */
export interface Joined {
  readonly clusterId: number;
  readonly memberId: number;
  readonly members: readonly MemberView[];
}

/**
 * Retries without a deadline until PD's leader answers, because PD may take any time to start, and another cluster may
 * have its address meanwhile. Repeating it with the same uuid gives the same id. Throws what the leader refuses with:
 * DISK_LOST, STALE_IDENTITY, OPERATION_REFUSED, VERSION_UNSUPPORTED.
 */
export async function joinMembers(options: JoinOptions): Promise<Joined> {
  const { addresses, scheduler, logger } = options;
  let hint: string | undefined;
  for (let attempt = 0; ; attempt++) {
    const address = hint ?? addresses[attempt % addresses.length];
    if (address === undefined) throw new RheaError("INVALID_CONFIG", "join lists no PD address");
    hint = undefined;
    try {
      return await requestJoin(options, address);
    } catch (thrown) {
      const error = RheaError.from(thrown);
      if (!isRetryable(error)) throw error;
      const leader = error.details.leader?.address;
      if (leader !== address) hint = leader;
      if (attempt % LOG_EVERY === 0)
        logger.log("info", "waiting for PD's leader in order to join", {
          address,
          code: error.code,
          error: error.message,
        });
    }
    if (hint === undefined) await sleep(scheduler, PAUSE_MS);
  }
}

function isRetryable(error: RheaError): boolean {
  return error.retryable || isWrongEndpoint(error) || error.code === "DEADLINE_EXCEEDED" || error.code === "CANCELLED";
}

async function requestJoin({ net, request, ...options }: JoinOptions, address: string): Promise<Joined> {
  const channel = net.connect(address);
  const limits = { timeoutMs: CALL_MS };
  try {
    const clusterId = options.clusterId || (await channel.unary(PdMethods.ClusterInfo, {}, limits)).clusterId;
    const response = await channel.unary(PdMethods.AddMember, { header: { clusterId }, ...request }, limits);
    return { clusterId, memberId: response.memberId, members: response.members.map(memberFromProto) };
  } finally {
    channel.close();
  }
}
