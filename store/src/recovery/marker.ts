/**
 * The file that keeps a store in recovery mode (unsafe recovery after quorum loss) across restarts.
 *
 * It is replaced atomically, and both writing and removing it are durable when they resolve. A damaged file stops the
 * start, because ignoring it would let partly repaired replicas rejoin raft.
 */
import { readWholeFile, replaceFile, lostStore } from "@rhea/common";
import type { RecoveryMarker } from "@rhea/proto";
import type { IdentityDirectories } from "@rhea/raft";

const FILE = "recovery.json";

/** Undefined if the store is not in recovery mode. Throws CORRUPTION. */
export async function readMarker({ disk, dataDirectory }: IdentityDirectories): Promise<RecoveryMarker | undefined> {
  const file = `${dataDirectory}/${FILE}`;
  if ((await disk.stat(file)) === undefined) return undefined;
  const text = (await readWholeFile(disk, file)).toString();
  try {
    const { survivors, resetsAll, isCommitted } = JSON.parse(text) as RecoveryMarker;
    return { survivors: survivors.map(Number), resetsAll, isCommitted };
  } catch (cause) {
    throw lostStore("CORRUPTION", `${file}: the file is damaged`, { cause, details: { file } });
  }
}

export async function writeMarker({ disk, dataDirectory }: IdentityDirectories, marker: RecoveryMarker): Promise<void> {
  await replaceFile(disk, dataDirectory, FILE, Buffer.from(JSON.stringify(marker)));
}

export async function removeMarker({ disk, dataDirectory }: IdentityDirectories): Promise<void> {
  await disk.remove(`${dataDirectory}/${FILE}`);
  await disk.syncDir(dataDirectory);
}
