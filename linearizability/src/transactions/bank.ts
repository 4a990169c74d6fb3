/**
 * Jepsen's bank invariant: transfers neither create nor destroy money, and never overdraw an account. `balances` is one
 * snapshot of all accounts, such as a transactional read or a backup, in which an absent account is empty. Describes
 * the violation, or returns undefined.
 */
export function checkBank(balances: readonly (string | undefined)[], total: number): string | undefined {
  const amounts = balances.map((balance) => balance ?? "0");
  if (!amounts.every((amount) => /^\d+$/.test(amount))) return `negative or malformed balance in [${amounts.join()}]`;
  const sum = amounts.reduce((before, amount) => before + Number(amount), 0);
  return sum === total ? undefined : `the balances [${amounts.join()}] add up to ${sum}, not ${total}`;
}
