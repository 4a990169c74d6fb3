/** When a region's first row expires at the earliest. It says when to sweep, never what a read or a command sees. */
import type { Sweep } from "@rhea/proto";

/** Writes lower it; only the end of a walk raises it. */
export class ExpiryHint {
  /** Invariant: no row of the region expires before it. */
  #earliest: number;
  /** The newest walk that began in this replica's sight: where in the log, and the earliest expiry written since, which the walk may have missed. */
  #walk: { readonly index: number; earliest: number } | undefined;

  constructor(earliest = Infinity) {
    this.#earliest = earliest;
  }

  /** Region time; undefined: no row expires. */
  get earliest(): number | undefined {
    return this.#earliest === Infinity ? undefined : this.#earliest;
  }

  /** The index of the entry that began the present walk. */
  get walkIndex(): number | undefined {
    return this.#walk?.index;
  }

  /** Takes the expiry of a written row; Infinity: it has none. */
  note(expiresAt: number): void {
    if (expiresAt < this.#earliest) this.#earliest = expiresAt;
    if (this.#walk !== undefined && expiresAt < this.#walk.earliest) this.#walk.earliest = expiresAt;
  }

  /** Takes an applied step of a walk. A replica that has missed its beginning keeps the lower hint, which costs a walk if it ever leads. */
  follow({ begins, ends, earliest }: Pick<Sweep, "begins" | "ends" | "earliest">, index: number): void {
    if (begins) this.#walk = { index, earliest: Infinity };
    if (ends !== this.#walk?.index) return;
    this.#earliest = Math.min(earliest === 0 ? Infinity : earliest, this.#walk.earliest);
    this.#walk = undefined;
  }
}
