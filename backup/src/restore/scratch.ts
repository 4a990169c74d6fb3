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

/** Keeps every block in memory, without copying it. For tests, the simulator and small reads. */
export function memoryScratch(): Scratch {
  return {
    createFile: async () => ({ append: async (block) => async () => block, close: async () => undefined }),
  };
}
