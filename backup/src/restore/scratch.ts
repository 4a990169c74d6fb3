/** Temporary storage for what a restore cannot keep in memory. */

export interface ScratchFile {
  /** Appends a block, and returns the function that reads it back. Await each call before the next. */
  append(block: Buffer): Promise<() => Promise<Buffer>>;
  /** Frees the space. Idempotent. */
  close(): Promise<void>;
}

export interface Scratch {
  createFile(): Promise<ScratchFile>;
}

/** For tests and the simulator. */
export function memoryScratch(): Scratch {
  return {
    createFile: async () => ({ append: async (block) => async () => block, close: async () => undefined }),
  };
}
