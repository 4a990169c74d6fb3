/** Disk, key-value engine and network behind a {@link Fuse}. */
import type { Disk, DiskFile, Net, RpcChannel, RpcServer } from "@rhea/common";
import type { KvEngine } from "@rhea/store";
import type { Fuse } from "./kill-switch.js";
import { LocalServer } from "./local-server.js";

type KvIterator = ReturnType<KvEngine["iterate"]>;

/** Returns how to close a file or an engine in order; until then it is the fuse's to release. */
function closerOf(fuse: Fuse, opened: { close(): Promise<void> }): () => Promise<void> {
  const forget = fuse.hold("storage", () => opened.close());
  return () => fuse.pass(() => opened.close().finally(forget));
}

function fusedFile(fuse: Fuse, file: DiskFile): DiskFile {
  return {
    read: (offset, length) => fuse.pass(() => file.read(offset, length)),
    readSync: (offset, length) => file.readSync(offset, length),
    write: (offset, chunks) => fuse.pass(() => file.write(offset, chunks)),
    datasync: () => fuse.pass(() => file.datasync()),
    size: () => fuse.pass(() => file.size()),
    truncate: (length) => fuse.pass(() => file.truncate(length)),
    close: closerOf(fuse, file),
  };
}

export function fusedDisk(fuse: Fuse, disk: Disk): Disk {
  return {
    open: (path, options) => fuse.pass(async () => fusedFile(fuse, await disk.open(path, options))),
    stat: (path) => fuse.pass(() => disk.stat(path)),
    list: (path) => fuse.pass(() => disk.list(path)),
    mkdir: (path) => fuse.pass(() => disk.mkdir(path)),
    rename: (from, to) => fuse.pass(() => disk.rename(from, to)),
    remove: (path) => fuse.pass(() => disk.remove(path)),
    removeTree: (path) => fuse.pass(() => disk.removeTree(path)),
    syncDir: (path) => fuse.pass(() => disk.syncDir(path)),
    space: (path) => fuse.pass(() => disk.space(path)),
  };
}

/** The engine uses the disk directly: closing it writes nothing but the batches that it has taken already. */
export function openFusedKv(fuse: Fuse, open: () => Promise<KvEngine>): Promise<KvEngine> {
  const fused = (iterator: KvIterator): KvIterator => ({
    next: (max) => fuse.pass(() => iterator.next(max)),
    close: () => fuse.pass(() => iterator.close()),
  });
  return fuse.pass(async (): Promise<KvEngine> => {
    const kv = await open();
    return {
      get: (key) => kv.get(key),
      batch: () => kv.batch(),
      write: (batch) => fuse.pass(() => kv.write(batch)),
      iterate: (range) => fused(kv.iterate(range)),
      snapshot: () => {
        const snapshot = kv.snapshot();
        return {
          get: (key) => snapshot.get(key),
          iterate: (range) => fused(snapshot.iterate(range)),
          close: () => fuse.pass(() => snapshot.close()),
        };
      },
      clearRange: (start, end) => fuse.pass(() => kv.clearRange(start, end)),
      reclaim: (start, end) => fuse.pass(() => kv.reclaim(start, end)),
      close: closerOf(fuse, kv),
    };
  });
}

export function fusedNet(fuse: Fuse, net: Net): Net {
  // On the fuse's scheduler: once that is blown, calls to it are never answered.
  const nobody = new LocalServer(fuse.scheduler);
  return {
    connect: (address): RpcChannel => {
      if (fuse.isBlown) return nobody.connect(address);
      const channel = net.connect(address);
      const forget = fuse.hold("connection", () => channel.close());
      return {
        address,
        unary: (method, request, options) => fuse.pass(() => channel.unary(method, request, options)),
        stream: (method) => (fuse.isBlown ? nobody.connect(address) : channel).stream(method),
        ...(channel.traffic && { traffic: channel.traffic.bind(channel) }),
        close: () => {
          forget();
          channel.close();
        },
      };
    },
    createServer: (rules): RpcServer => {
      const server = net.createServer(rules);
      let forget = (): void => undefined;
      return {
        unary: (method, handler) => server.unary(method, handler),
        stream: (method, handler) => server.stream(method, handler),
        listen: (address) =>
          fuse.pass(async () => {
            const bound = await server.listen(address);
            forget = fuse.hold("connection", () => server.close(0));
            return bound;
          }),
        close: (graceMs) =>
          fuse.pass(() => {
            forget();
            return server.close(graceMs);
          }),
      };
    },
  };
}
