/** How errors about a lost or damaged directory tell the operator of a store to replace it. */
const STORE_ADVICE =
  /[;:,] (?:or )?replace (?:it|this store|the store)\b(?: under a new name| with an empty store| \(a new name.*this one)?/;

/**
 * Removes that advice from a message, for libraries whose members are replaced by other steps. Undefined if the message
 * has none.
 */
export function withoutStoreAdvice(message: string): string | undefined {
  return STORE_ADVICE.test(message) ? message.replace(STORE_ADVICE, "") : undefined;
}
