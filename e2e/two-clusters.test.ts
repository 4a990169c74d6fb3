/**
 * Two clusters that get each other's addresses, in all orders of start, stop and kill -9: neither ever takes anything
 * of the other for its own. Runs the built programs. `ORDERS=all npx mocha e2e/two-clusters.test.ts` tries every
 * combination (half an hour), else each pair of choices is met.
 */
import { folderPerTest } from "@rhea/testkit";
import { freeAddresses, HandCluster, type Addresses } from "./harness/hand-cluster.js";

/** What can differ. `taken`: which of A's processes leave and have B's in their places. */
const CHOICES = {
  taken: ["pd", "store", "all"],
  endOfA: ["SIGTERM", "SIGKILL"],
  endOfB: ["SIGTERM", "SIGKILL"],
  backFirst: ["pd", "store"],
} as const;
type Order = { readonly [Name in keyof typeof CHOICES]: (typeof CHOICES)[Name][number] };

const ALL: readonly Order[] = CHOICES.taken.flatMap((taken) =>
  CHOICES.endOfA.flatMap((endOfA) =>
    CHOICES.endOfB.flatMap((endOfB) => CHOICES.backFirst.map((backFirst) => ({ taken, endOfA, endOfB, backFirst }))),
  ),
);

/** Few orders in which every two choices meet. */
function pairwise(orders: readonly Order[]): readonly Order[] {
  const pairsOf = (order: Order) => {
    const words = Object.entries(order).map((entry) => entry.join("="));
    return words.flatMap((a, i) => words.slice(i + 1).map((b) => `${a} ${b}`));
  };
  const open = new Set(orders.flatMap(pairsOf));
  const picked: Order[] = [];
  while (open.size > 0) {
    const gain = (order: Order) => pairsOf(order).filter((pair) => open.has(pair)).length;
    const best = orders.reduce((a, b) => (gain(b) > gain(a) ? b : a));
    for (const pair of pairsOf(best)) open.delete(pair);
    picked.push(best);
  }
  return picked;
}

/** With three PD members there is more to start: the orders differ from those with one in what only PD does. */
const ORDERS =
  process.env["ORDERS"] === "all" ? { 1: ALL, 3: ALL } : { 1: pairwise(ALL), 3: pairwise(ALL).slice(0, 2) };

describe("two clusters that get each other's addresses @long", function () {
  this.timeout(process.env["ORDERS"] === "all" ? 7_200_000 : 600_000);
  let clusters: readonly HandCluster[] = [];
  afterEach(() => Promise.all(clusters.map((cluster) => cluster.close())));
  const at = folderPerTest();

  for (const pdCount of [1, 3] as const) {
    it(`keep to themselves, with ${pdCount} PD member${pdCount === 1 ? "" : "s"} each`, async () => {
      const [a, b] = [new HandCluster(at(), "a", pdCount), new HandCluster(at(), "b", pdCount)];
      clusters = [a, b];
      const addresses = await freeAddresses(2 * a.members.length);
      const placesFrom = (first: number): Addresses =>
        Object.fromEntries(a.members.map((member, i) => [member, addresses[first + i] ?? ""]));
      const [ofA, ofB] = [placesFrom(0), placesFrom(a.members.length)];
      await a.start(a.members, ofA);
      await a.write(20);
      await a.checkWhole();
      for (const order of ORDERS[pdCount]) {
        const leaving = order.taken === "store" ? ["store-0"] : a.part(order.taken);
        await a.stop(leaving, order.endOfA);
        const taken = Object.fromEntries(leaving.map((member) => [member, ofA[member] ?? ""]));
        await b.start(b.members, { ...ofB, ...taken });
        await b.write(5);
        if (order.taken === "all") await a.peek(500);
        else await a.untilStrangerMet(a.members.filter((member) => !leaving.includes(member)));
        if (order.taken !== "all") await a.checkKeys();
        await b.checkWhole();
        await b.stop(b.members, order.endOfB);
        const isFirst = (member: string) => member.startsWith(order.backFirst);
        const back = [leaving.filter(isFirst), leaving.filter((member) => !isFirst(member))];
        await Promise.all(back.map((members) => a.start(members)));
        await a.checkWhole();
      }
      await b.start(b.members, ofB);
      await b.checkWhole();
      await a.checkWhole();
    });
  }
});
