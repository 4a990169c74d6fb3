/** What a store or a member of PD needs in its environment before Node starts. Copied in images/ and scripts/launch.mjs, which run before any build. */
export const MEMBER_ENVIRONMENT = {
  // The log's fsync must not wait for a thread behind LevelDB.
  UV_THREADPOOL_SIZE: "16",
  // Else the C library keeps freed buffers of large values for good: some 150 MiB after a burst of them.
  GLIBC_TUNABLES: "glibc.malloc.mmap_threshold=2097152:glibc.malloc.trim_threshold=8388608",
  // A young generation of 16 MiB, or 64 from Node 23 on, costs memory and saves no time.
  NODE_OPTIONS: "--max-semi-space-size=8",
} as const;
