/**
 * A forced reset of a group's membership starts a new generation of terms: term = generation * 2^32 + n.
 *
 * Raising the term by one would not fence off the old members, which could return with their own quorum and overtake
 * it. Elections never raise a term by 2^32, so a message from a lower generation belongs to the abandoned history, and
 * is dropped without a response. A generation's high byte counts the resets, and its low byte is random.
 */
import { RheaError } from "@rhea/common";

const TERMS = 2 ** 32;
/** A random salt in this range makes it unlikely that resets of one group on two peers get the same generation. */
const SALT_RANGE = 256;
/** The log stores terms in 48 bits. */
const MAX_GENERATION = 2 ** 16 - 1;

/** Terms at and above this belong to a group that was reset. */
export const FIRST_RESET_TERM = TERMS;

/** Returns the generation of a term: 0 for a group that was never reset. */
export function generationOf(term: number): number {
  return Math.floor(term / TERMS);
}

/**
 * Returns the term with which the next generation begins; `salt` in [0, 256) is drawn at random.
 * @throws RheaError OPERATION_REFUSED after 255 resets.
 */
export function nextGenerationTerm(term: number, salt: number): number {
  const generation = (Math.floor(generationOf(term) / SALT_RANGE) + 1) * SALT_RANGE + (salt % SALT_RANGE);
  if (generation > MAX_GENERATION) {
    throw new RheaError("OPERATION_REFUSED", `the group was reset ${MAX_GENERATION >> 8} times: create a new one`);
  }
  return generation * TERMS;
}
