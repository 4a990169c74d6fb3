/**
 * Transfers between accounts. Each transaction also takes the next number from a counter and adds a receipt, so a lost
 * write or a second writer shows as a reused number, and half a transaction as a wrong balance.
 */
import assert from "node:assert/strict";
import type { RheaClient } from "@rhea/client";
import { RheaError } from "@rhea/common";
import { sleep } from "./wait.js";

const ACCOUNTS = Array.from({ length: 7 }, (_, index) => `bank/account/${index}`);
const RECEIPTS = "bank/receipt/";
/** Sorts after the receipts, so a split separates it from the accounts. */
const COUNTER = "bank/transfers";

interface Bank {
  readonly acknowledged: readonly { readonly client: RheaClient; readonly number: number; readonly atMs: number }[];
  readonly done: Promise<unknown>;
}

const movesOf = (number: number) =>
  [number, -number].map((amount, index) => ({ account: ACCOUNTS[(number + index) % ACCOUNTS.length] ?? "", amount }));

/** Makes transfers through every client until `signal` aborts, whether or not its cluster accepts them. */
export function startBank(clients: readonly RheaClient[], signal: AbortSignal): Bank {
  const acknowledged: Bank["acknowledged"][number][] = [];
  const run = async (client: RheaClient) => {
    while (!signal.aborted) {
      try {
        acknowledged.push({ client, number: await transfer(client), atMs: performance.now() });
      } catch (error) {
        if (RheaError.from(error).code === "INTERNAL") throw error;
      }
      await sleep(50);
    }
  };
  return { acknowledged, done: Promise.all(clients.map(run)) };
}

function transfer(client: RheaClient): Promise<number> {
  return client.transaction(async (tx) => {
    const number = Number((await tx.get(COUNTER)) ?? 0) + 1;
    for (const { account, amount } of movesOf(number))
      tx.put(account, String(Number((await tx.get(account)) ?? 0) + amount));
    tx.put(`${RECEIPTS}${number}`, "");
    tx.put(COUNTER, String(number));
    return number;
  });
}

/** Checks that the balances and receipts of an idle bank match its counter, and returns that. */
export async function auditBank(client: RheaClient): Promise<number> {
  const count = Number(await client.get(COUNTER));
  const moves = Array.from({ length: count }, (_, index) => movesOf(index + 1)).flat();
  for (const account of ACCOUNTS) {
    const expected = moves.reduce((sum, move) => sum + (move.account === account ? move.amount : 0), 0);
    assert.equal(Number((await client.get(account)) ?? 0), expected, account);
  }
  let receipts = 0;
  for await (const _ of client.iterator({ prefix: RECEIPTS })) receipts++;
  assert.equal(receipts, count);
  return count;
}
