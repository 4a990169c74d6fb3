/**
 * How one resource is spread over the stores. A store is balanced within a tolerance of its fair share. A move that
 * `improves` the distribution lowers the sum of the squared distances from those bands, and one that it `allows` never
 * raises that sum, so balancing ends.
 */

/** Tolerated deviation, as a fraction of the mean. */
const TOLERANCE_RATIO = 0.2;
/** A move must narrow a gap by this share of the source's total, so that noise cannot reverse it. */
const MARGIN_RATIO = 0.2;
const ROUNDING_ERROR = 1e-3;

/** What a region adds to each of some stores. */
export interface Weight {
  readonly regionId: number;
  readonly amount: number;
  readonly storeIds: Iterable<number>;
}

export class Distribution {
  readonly #weights = new Map<number, number>();
  readonly #totals = new Map<number, number>();
  readonly #shares = new Map<number, number>();
  readonly #tolerance: number;

  /** Fair shares are proportional to `capacities`, which has a positive number for each participating store. */
  constructor(capacities: ReadonlyMap<number, number>, weights: readonly Weight[], minTolerance: number) {
    for (const { regionId, amount, storeIds } of capacities.size === 0 ? [] : weights) {
      this.#weights.set(regionId, amount);
      for (const storeId of storeIds) this.#add(storeId, amount);
    }
    const total = [...capacities.keys()].reduce((sum, storeId) => sum + this.totalOn(storeId), 0);
    const capacity = [...capacities.values()].reduce((sum, each) => sum + each, 0);
    for (const [storeId, own] of capacities) this.#shares.set(storeId, (total * own) / capacity);
    this.#tolerance = Math.max(1, minTolerance, (TOLERANCE_RATIO * total) / Math.max(1, capacities.size));
  }

  weightOf(regionId: number): number {
    return this.#weights.get(regionId) ?? 0;
  }

  totalOn(storeId: number): number {
    return this.#totals.get(storeId) ?? 0;
  }

  /** Orders stores for a new replica, the lowest first. Stores near their fair share are equal. */
  rank(regionId: number, storeId: number): number {
    return this.weightOf(regionId) === 0 ? 0 : Math.trunc(this.#excess(storeId) / this.#tolerance);
  }

  /**
   * The sources and targets of which at least one is out of balance, the fullest source and the emptiest target first.
   */
  *unevenPairs(): Generator<readonly [fromId: number, toId: number]> {
    const storeIds = [...this.#shares.keys()].sort((a, b) => this.#excess(a) - this.#excess(b));
    for (const fromId of storeIds.toReversed()) {
      for (const toId of storeIds) {
        if (toId === fromId || Math.max(this.#excess(fromId), -this.#excess(toId)) <= this.#tolerance) break;
        yield [fromId, toId];
      }
    }
  }

  /** How much a move within an uneven pair helps; 0 if noise could explain the gain. */
  improves(regionId: number, fromId: number, toId: number): number {
    const weight = this.weightOf(regionId);
    const margin = this.#excess(fromId) - this.#excess(toId) - weight;
    return margin < Math.max(this.#tolerance / 2, MARGIN_RATIO * this.totalOn(fromId)) ? 0 : weight * margin;
  }

  /**
   * Whether a move for another reason clearly narrows the gap between the stores, or leaves both well within the
   * tolerance.
   */
  allows(regionId: number, fromId: number, toId: number): boolean {
    const weight = this.weightOf(regionId);
    if (weight === 0 || !this.#shares.has(fromId)) return true;
    const [from, to] = [this.#excess(fromId), this.#excess(toId)];
    // The margin keeps fluctuating measurements from reversing the move. A target with a total of 0 has nothing that
    // fluctuates, so it needs none.
    const margin = this.totalOn(toId) === 0 ? 0 : MARGIN_RATIO * this.totalOn(fromId);
    return to + weight + margin <= from + ROUNDING_ERROR || Math.max(to, -from) + weight <= this.#tolerance / 2;
  }

  move(regionId: number, fromId: number, toId: number): void {
    this.#add(fromId, -this.weightOf(regionId));
    this.#add(toId, this.weightOf(regionId));
  }

  #excess(storeId: number): number {
    return this.totalOn(storeId) - (this.#shares.get(storeId) ?? 0);
  }

  #add(storeId: number, amount: number): void {
    this.#totals.set(storeId, this.totalOn(storeId) + amount);
  }
}
