/** Joins an existing PD: requests a member id from its leader. Called once per data directory, before the storage engine opens. */
import { isWrongEndpoint, RheaError, sleep, type Environment } from "@rhea/common";
import { PdMethods, type AddMemberRequestInit } from "@rhea/proto";
import { memberFromProto, type MemberView } from "./member.js";

const CALL_MS = 3_000;
const PAUSE_MS = 250;
/** Attempts without a response between two lines of the log. */
const LOG_EVERY = 40;

/** What a joining member knows. */
export interface JoinOptions extends Pick<Environment, "net" | "scheduler" | "logger"> {
  /** Where to ask; at least one. */
  readonly addresses: readonly string[];
  /** The cluster to join; 0: whichever answers. */
  readonly clusterId: number;
  readonly request: Omit<AddMemberRequestInit, "header">;
}

/** What a member has become. */
export interface Joined {
  readonly clusterId: number;
  readonly memberId: number;
  readonly members: readonly MemberView[];
}

/**
 * Asks until the leader answers; for ever, since a cluster may need any time to come up, and another one may have its address meanwhile.
 * Repeating it with the same uuid gives the same id. Throws what the leader refuses with: DISK_LOST, STALE_IDENTITY, OPERATION_REFUSED,
 * VERSION_UNSUPPORTED.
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
