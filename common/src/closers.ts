/** What a process has opened so far. It is closed in reverse order, and each thing once. */
export class Closers {
  readonly #closers: (() => unknown)[] = [];

  /** `close` may return a promise. */
  add(close: () => unknown): void {
    this.#closers.push(close);
  }

  /** Returns `opened`, and closes it in its turn. */
  keep<T extends { close(): unknown }>(opened: T): T {
    this.add(() => opened.close());
    return opened;
  }

  async close(): Promise<void> {
    for (const close of this.#closers.splice(0).reverse()) await close();
  }
}

/** Runs a start. If it fails, what it has opened is closed again. */
export async function withClosers<T>(start: (closers: Closers) => Promise<T>): Promise<T> {
  const closers = new Closers();
  try {
    return await start(closers);
  } catch (error) {
    await closers.close();
    throw error;
  }
}
