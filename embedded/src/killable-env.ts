/**
 * Wraps an embedded store's disk, key-value engine and network, so that a {@link KillSwitch} can stop all of its I/O
 * after a fatal error.
 *
 * A file, engine or listener is registered for release within the guarded call that opens it. The switch waits for that
 * call, so it also releases what finishes opening after `kill`. Synchronous reads change nothing, and need no guard.
 */
import type { Disk, DiskFile, Net, RpcChannel, RpcServer } from "@rhea/common";
import type { KvEngine } from "@rhea/store";
import type { KillSwitch } from "./kill-switch.js";
import { LocalServer } from "./local-server.js";

type KvIterator = ReturnType<KvEngine["iterate"]>;

/**
 * Returns the function that closes a file or engine gracefully. Until that is called, the kill switch would release it.
 */
function closerOf(killSwitch: KillSwitch, opened: { close(): Promise<void> }): () => Promise<void> {
  const unregister = killSwitch.register("storage", () => opened.close());
  return () => killSwitch.guard(() => opened.close().finally(unregister));
}

function killableFile(killSwitch: KillSwitch, file: DiskFile): DiskFile {
  return {
    read: (offset, length) => killSwitch.guard(() => file.read(offset, length)),
    readSync: (offset, length) => file.readSync(offset, length),
    write: (offset, chunks) => killSwitch.guard(() => file.write(offset, chunks)),
    datasync: () => killSwitch.guard(() => file.datasync()),
    size: () => killSwitch.guard(() => file.size()),
    truncate: (length) => killSwitch.guard(() => file.truncate(length)),
    close: closerOf(killSwitch, file),
  };
}

export function killableDisk(killSwitch: KillSwitch, disk: Disk): Disk {
  return {
    open: (path, options) => killSwitch.guard(async () => killableFile(killSwitch, await disk.open(path, options))),
    stat: (path) => killSwitch.guard(() => disk.stat(path)),
    list: (path) => killSwitch.guard(() => disk.list(path)),
    mkdir: (path) => killSwitch.guard(() => disk.mkdir(path)),
    rename: (from, to) => killSwitch.guard(() => disk.rename(from, to)),
    remove: (path, options) => killSwitch.guard(() => disk.remove(path, options)),
    removeTree: (path) => killSwitch.guard(() => disk.removeTree(path)),
    syncDir: (path) => killSwitch.guard(() => disk.syncDir(path)),
    space: (path) => killSwitch.guard(() => disk.space(path)),
  };
}

/** The engine uses the disk directly: closing it writes nothing but the batches that it has taken already. */
export function openKillableKv(killSwitch: KillSwitch, open: () => Promise<KvEngine>): Promise<KvEngine> {
  const killable = (iterator: KvIterator): KvIterator => ({
    next: (max) => killSwitch.guard(() => iterator.next(max)),
    close: () => killSwitch.guard(() => iterator.close()),
  });
  return killSwitch.guard(async (): Promise<KvEngine> => {
    const kv = await open();
    return {
      writeBufferBytes: kv.writeBufferBytes,
      reclaimer: kv.reclaimer,
      failed: kv.failed,
      get: (key) => kv.get(key),
      prefetch: (keys, priority) => {
        const loading = kv.prefetch?.(keys, priority);
        return loading && killSwitch.guard(() => loading);
      },
      noteLargeRow: (key) => kv.noteLargeRow?.(key),
      headroomBytes: () => kv.headroomBytes?.() ?? Infinity,
      batch: () => kv.batch(),
      write: (batch) => killSwitch.guard(() => kv.write(batch)),
      iterate: (range) => killable(kv.iterate(range)),
      snapshot: (ranges) => {
        const snapshot = kv.snapshot(ranges);
        return {
          get: (key) => snapshot.get(key),
          iterate: (range) => killable(snapshot.iterate(range)),
          close: () => killSwitch.guard(() => snapshot.close()),
        };
      },
      clearRange: (start, end) => killSwitch.guard(() => kv.clearRange(start, end)),
      reclaim: (start, end) => killSwitch.guard(() => kv.reclaim(start, end)),
      close: closerOf(killSwitch, kv),
    };
  });
}

export function killableNet(killSwitch: KillSwitch, net: Net): Net {
  // Runs on the kill switch's scheduler, so calls to it after `kill` never complete.
  const deadServer = new LocalServer(killSwitch.scheduler);
  return {
    connect: (address): RpcChannel => {
      if (killSwitch.isKilled) return deadServer.connect(address);
      const channel = net.connect(address);
      const unregister = killSwitch.register("connection", () => channel.close());
      return {
        address,
        unary: (method, request, options) => killSwitch.guard(() => channel.unary(method, request, options)),
        stream: (method) => (killSwitch.isKilled ? deadServer.connect(address) : channel).stream(method),
        ...(channel.traffic && { traffic: channel.traffic.bind(channel) }),
        close: () => {
          unregister();
          channel.close();
        },
      };
    },
    createServer: (rules): RpcServer => {
      const server = net.createServer(rules);
      let unregister = (): void => undefined;
      return {
        unary: (method, handler) => server.unary(method, handler),
        stream: (method, handler) => server.stream(method, handler),
        listen: (address) =>
          killSwitch.guard(async () => {
            const bound = await server.listen(address);
            unregister = killSwitch.register("connection", () => server.close(0));
            return bound;
          }),
        close: (graceMs) =>
          killSwitch.guard(() => {
            unregister();
            return server.close(graceMs);
          }),
      };
    },
  };
}
