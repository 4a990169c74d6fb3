/**
 * Whether PD's refusal of a new peer ends by itself. These share the code OPERATION_REFUSED with lasting ones. A voter
 * that is catching up, as after an election, is not live for PD.
 */
export function isTransientRefusal(message: string): boolean {
  return /peers being added|snapshots in progress|no statistics yet|voters are live/.test(message);
}
