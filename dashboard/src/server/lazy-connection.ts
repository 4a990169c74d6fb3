import { RheaError } from "@rhea/common";

/** Opens a client on first use, and tries again on the next use if that fails. */
export class LazyConnection<T extends { close(): unknown }> {
  readonly #connect: () => Promise<T>;
  #opening: Promise<T> | undefined;
  #isClosed = false;

  constructor(connect: () => Promise<T>) {
    this.#connect = connect;
  }

  async get(): Promise<T> {
    if (this.#isClosed) throw new RheaError("SHUTTING_DOWN", "the dashboard is stopping");
    return (this.#opening ??= this.#connect().catch((error: unknown) => {
      this.#opening = undefined;
      throw error;
    }));
  }

  async close(): Promise<void> {
    this.#isClosed = true;
    const client = await this.#opening?.catch(() => undefined); // reported to the caller of get()
    await client?.close();
  }
}
