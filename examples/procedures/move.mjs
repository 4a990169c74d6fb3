// Moves an amount from one balance to another, or changes nothing. An absent balance is 0.
export const name = "move";
export const version = 1;

export function run([from, to], args) {
  const amount = BigInt(args);
  if (amount <= 0n) throw new Error("the amount must be above 0");
  const left = balanceOf(from) - amount;
  if (left < 0n) throw new Error(`${from.key} lacks ${-left}`);
  from.put(String(left));
  to.put(String(balanceOf(to) + amount));
  return from.get();
}

function balanceOf(account) {
  return BigInt(account.get() ?? "0");
}
