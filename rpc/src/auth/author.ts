/** The name of the person or job for whom the gateway calls (docs/internals/logins.md). */
import { GATEWAY_URI, isAuthor, type Caller } from "@rhea/common";

export const AUTHOR_HEADER = "rhea-author";

/** Whether Node's `subjectaltname` string is of a certificate that only the gateway holds. */
export const isGatewayCertificate = (subjectAltName = ""): boolean =>
  subjectAltName.split(", ").includes(`URI:${GATEWAY_URI}`);

/** Adds the author of a call. Only the gateway's is believed, or an application could write under any name. */
export function withAuthor(caller: Caller, author: string | undefined): Caller {
  return caller.isGateway === true && author !== undefined && isAuthor(author) ? { ...caller, author } : caller;
}
