/** A stack of cleanup functions, like Go's `defer`. Each runs once, in reverse order. */
export class Closers {
  readonly #closers: (() => unknown)[] = [];

  /** `close` may return a promise. */
  add(close: () => unknown): void {
    this.#closers.push(close);
  }

  /** Registers `opened` for closing, and returns it. */
  keep<T extends { close(): unknown }>(opened: T): T {
    this.add(() => opened.close());
    return opened;
  }

  /** Closes the rest even if one fails, and then throws the first error. */
  async close(): Promise<void> {
    const errors: unknown[] = [];
    for (const close of this.#closers.splice(0).reverse()) {
      try {
        await close();
      } catch (error) {
        errors.push(error);
      }
    }
    if (errors.length > 0) throw errors[0];
  }
}

/** Runs `start`, and closes what it has opened if it throws. */
export async function withClosers<T>(start: (closers: Closers) => Promise<T>): Promise<T> {
  const closers = new Closers();
  try {
    return await start(closers);
  } catch (error) {
    await closers.close();
    throw error;
  }
}
