/** Formats an entry of `status.blocked` as one line. A reason may itself begin with the object's name. */
export function describeBlocked({ object, reason }: { readonly object: string; readonly reason: string }): string {
  return reason.startsWith(`${object} is `) ? reason : `${object}: ${reason}`;
}
