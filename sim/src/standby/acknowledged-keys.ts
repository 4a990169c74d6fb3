/** Keys that are written once, so that no later write can hide the loss of one. */
export class AcknowledgedKeys {
  readonly #states = new Map<string, "writing" | "present" | "unknown" | "absent">();

  get present(): string[] {
    return [...this.#states].filter(([, state]) => state === "present").map(([key]) => key);
  }

  async write(key: string, call: Promise<unknown>): Promise<void> {
    this.#states.set(key, "writing");
    await call;
    if (this.#states.get(key) === "writing") this.#states.set(key, "present");
  }

  /** `call` deletes the keys from `start` to before `end`. None of them may be written afterwards. */
  async delete(start: string, end: string, call: Promise<unknown>): Promise<void> {
    const covered = [...this.#states].filter(([key, state]) => start <= key && key < end && state !== "absent");
    for (const [key] of covered) this.#states.set(key, "unknown");
    await call;
    for (const [key, state] of covered) if (state === "present") this.#states.set(key, "absent");
  }

  /** Describes an acknowledged write or delete that `actual` lacks. */
  check(actual: { has(key: string): boolean }): string | undefined {
    for (const [key, state] of this.#states) {
      if (state === "present" && !actual.has(key)) return `the acknowledged write of ${key} is lost`;
      if (state === "absent" && actual.has(key)) return `the acknowledged delete of ${key} is lost`;
    }
    return undefined;
  }
}
