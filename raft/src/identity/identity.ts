/**
 * A process's on-disk identity: the same small file in the log directory and the data directory. A process that lost
 * either directory has lost its votes or its data, and must never run under its id again. Stores and standalone raft
 * servers claim the identity at startup. PD members have a format of their own (pd/src/metadata/member-identity.ts).
 */
import { RheaError, readWholeFile, replaceFile, lostStore, type Disk } from "@rhea/common";
import { diskError } from "../snapshot/disk-errors.js";
import { addBoot, addUnproven, marksOf, listedBoots, type UnprovenBoots, type VainBoots } from "./boots.js";
import { encodeChecksummedJson, decodeChecksummedJson } from "./checksummed-json.js";

/** The local operator looks for this name to tell whether a store has ever registered (process-config.ts). */
const FILE = "identity.json";
const VERSION = 1;

/** The content of the files. It is stored as JSON, so the field names must not change. */
export interface Identity {
  /** The cluster it belongs to. */
  readonly clusterId: number;
  /** Its id, forever. */
  readonly storeId: number;
  /** The name it was made under: an embedded server's address, a store's name. */
  readonly name: string;
  /** 16 random bytes, hex. */
  readonly uuid: string;
  /** Rises with each start, unless the previous boot was inactive. 0 in a file that no process has run on yet. */
  readonly incarnation: number;
  /** The inactive boots of this incarnation: those that did not participate in raft. Absent once one has. */
  readonly vainBoots?: VainBoots;
  /** Boots of earlier incarnations that ran before the stale-disk check had finished for all groups. */
  readonly unproven?: UnprovenBoots;
}

/** The two directories that carry a store's identity: the log's and the data's. */
export interface IdentityDirectories {
  /** The disk that holds both directories. */
  readonly disk: Disk;
  /** The log's directory. */
  readonly logDirectory: string;
  /** The directory of the data that go with the log. */
  readonly dataDirectory: string;
}

/** An identity that was advanced for this start. */
export interface ClaimedIdentity extends Identity {
  /** The data directory's incarnation before: a log with frames of a newer one belongs to other data. */
  readonly previousIncarnation: number;
  /** Marks of the earlier boots that this one names, in hex. */
  readonly earlierBoots: readonly string[];
}

/**
 * Reads both files. Undefined where neither exists. Throws DISK_LOST where one is missing or they disagree, except for
 * what an interrupted creation or start leaves (log first, data second), and CORRUPTION for a damaged file.
 */
export async function readIdentity(
  places: IdentityDirectories,
): Promise<{ log: Identity; data: Identity } | undefined> {
  const log = await readFile(places.disk, places.logDirectory);
  const data = await readFile(places.disk, places.dataDirectory);
  if (log === undefined && data === undefined) return undefined;
  if (log === undefined)
    throw lost(`${places.logDirectory}/${FILE} is missing, ${places.dataDirectory}/${FILE} is there`);
  if (data === undefined) {
    // Creation was interrupted between the two files, so nothing has run yet.
    if (log.incarnation === 0) return { log, data: log };
    throw lost(`${places.dataDirectory}/${FILE} is missing, ${places.logDirectory}/${FILE} is there`);
  }
  if (log.storeId !== data.storeId || log.uuid !== data.uuid || log.clusterId !== data.clusterId) {
    throw lost(
      `the log belongs to store ${log.storeId} (${log.uuid}), the data to store ${data.storeId} (${data.uuid})`,
    );
  }
  const ahead = log.incarnation - data.incarnation;
  if (ahead !== 0 && ahead !== 1) {
    throw lost(
      `the log is from incarnation ${log.incarnation}, the data from ${data.incarnation}: one of them is stale`,
    );
  }
  return { log, data };
}

/** Writes a new identity, durable in both directories, log first. */
export async function createIdentity(
  places: IdentityDirectories,
  identity: Omit<Identity, "incarnation" | "vainBoots">,
): Promise<void> {
  await writeBoth(places, { ...identity, incarnation: 0 });
}

/**
 * Advances the incarnation for this start, durably in both directories, log first. Throws DISK_LOST if there is no
 * identity. If the previous start was interrupted between the two files, its incarnation is reused, so that repeated
 * failures (a full volume) do not look like diverged directories.
 *
 * A caller that passes `bootNonce` must call {@link recordParticipation} before it participates in raft; until then,
 * the next start reuses the incarnation. Without `bootNonce`, every start gets a new incarnation.
 */
export async function claimIdentity(places: IdentityDirectories, bootNonce?: Uint8Array): Promise<ClaimedIdentity> {
  const found = await readIdentity(places);
  if (found === undefined) throw lost(`${places.logDirectory} and ${places.dataDirectory} have no ${FILE}`);
  const { vainBoots: inactiveBoots, unproven, ...identity } = found.log;
  const previousIncarnation = found.data.incarnation;
  const filesAgree = identity.incarnation === previousIncarnation;
  // An interrupted start has not opened the log. If the data's file lists no boots, its writer did not record them.
  const hasRun =
    found.data.vainBoots?.incarnation === previousIncarnation &&
    (inactiveBoots === undefined || inactiveBoots.frame !== undefined);
  if (!filesAgree && hasRun)
    throw lost(
      `the log has run in incarnation ${identity.incarnation}, the data is from ${previousIncarnation}: it is stale`,
    );
  const earlierBoots = filesAgree && bootNonce !== undefined ? marksOf(previousIncarnation, inactiveBoots) : [];
  const incarnation = earlierBoots.length > 0 ? previousIncarnation : previousIncarnation + 1;
  const claimed: Identity = {
    ...identity,
    incarnation,
    ...(unproven?.to === incarnation - 1 ? { unproven } : {}),
    ...(bootNonce === undefined
      ? {}
      : { vainBoots: addBoot(incarnation, earlierBoots.length > 0 ? inactiveBoots : undefined, bootNonce) }),
  };
  await writeBoth(places, claimed);
  return { ...claimed, previousIncarnation, earlierBoots: listedBoots(earlierBoots, claimed.unproven) };
}

/**
 * Returns the log's newest frame (write batch) at the start of this incarnation; the first boot durably records `frame`
 * as that. Inactive boots write frames too, and if those counted, restarts alone could make a stale log look current.
 * Throws DISK_FULL, DISK_FAILED.
 */
export async function noteFoundFrame(places: IdentityDirectories, identity: Identity, frame: number): Promise<number> {
  const { vainBoots: inactiveBoots, unproven } = identity;
  if (inactiveBoots === undefined) return frame;
  if (inactiveBoots.frame !== undefined) return Math.min(inactiveBoots.frame, frame);
  await recordBoots(places, identity, { vainBoots: { ...inactiveBoots, frame }, ...(unproven && { unproven }) });
  return frame;
}

/**
 * Durably records that this boot is about to participate in raft, so that the next one gets a new incarnation. Pass
 * `isPartly` while some groups or PD's confirmation are still awaited, and call again afterwards. Throws DISK_FULL,
 * DISK_FAILED.
 */
export async function recordParticipation(
  places: IdentityDirectories,
  identity: Identity,
  isPartly = false,
): Promise<void> {
  // The identity file has the log position that this incarnation started from.
  const reading = isPartly ? readFile(places.disk, places.logDirectory) : undefined;
  const found = await reading?.catch((thrown: unknown) => {
    throw diskError(`${places.logDirectory}/${FILE}`, thrown);
  });
  await recordBoots(
    places,
    identity,
    found?.vainBoots ? { unproven: addUnproven(found.unproven, found.vainBoots) } : {},
  );
}

async function recordBoots(
  { disk, logDirectory }: IdentityDirectories,
  { clusterId, storeId, name, uuid, incarnation }: Identity,
  boots: Pick<Identity, "vainBoots" | "unproven">,
): Promise<void> {
  try {
    await writeFile(disk, logDirectory, { clusterId, storeId, name, uuid, incarnation, ...boots });
  } catch (thrown) {
    throw diskError(`${logDirectory}/${FILE}`, thrown);
  }
}

/** For a running process: returns an error unless both files still match `identity`. */
export async function verifyIdentity(places: IdentityDirectories, identity: Identity): Promise<RheaError | undefined> {
  for (const directory of [places.logDirectory, places.dataDirectory]) {
    let found: Identity | undefined;
    try {
      found = await readFile(places.disk, directory);
    } catch (error) {
      return RheaError.from(error);
    }
    if (found?.uuid !== identity.uuid || found.incarnation !== identity.incarnation) {
      return lost(
        `${directory}/${FILE} is ${found === undefined ? "gone" : "another process's"} while store ${identity.storeId} runs`,
      );
    }
  }
  return undefined;
}

/** {@link verifyIdentity} for polling: files that were valid and have not changed are not read again. */
export function identityVerifier(
  places: IdentityDirectories,
  identity: Identity,
): () => Promise<RheaError | undefined> {
  let verified: string | undefined;
  const fingerprintOf = async (directory: string): Promise<string | undefined> => {
    // Ignore a failed stat, because the read that follows reports the cause.
    const found = await places.disk.stat(`${directory}/${FILE}`).catch(() => undefined);
    return found?.changedMs === undefined ? undefined : `${found.inode} ${found.size} ${found.changedMs}`;
  };
  return async () => {
    const fingerprints = await Promise.all([places.logDirectory, places.dataDirectory].map(fingerprintOf));
    if (fingerprints.join() === verified) return undefined;
    const error = await verifyIdentity(places, identity);
    verified = error === undefined && !fingerprints.includes(undefined) ? fingerprints.join() : undefined;
    return error;
  };
}

/**
 * Moves the directories of a copied store to cluster `clusterId`, if they still belong to a cluster in `copyOf`. Other
 * fields are unchanged. If it is interrupted between the files, the next start completes it.
 */
export async function moveIdentity(
  places: IdentityDirectories,
  clusterId: number,
  copyOf: readonly number[],
): Promise<void> {
  for (const directory of [places.logDirectory, places.dataDirectory]) {
    const found = await readFile(places.disk, directory);
    if (found !== undefined && copyOf.includes(found.clusterId))
      await writeFile(places.disk, directory, { ...found, clusterId });
  }
}

async function writeBoth(places: IdentityDirectories, identity: Identity): Promise<void> {
  for (const directory of [places.logDirectory, places.dataDirectory]) {
    await places.disk.mkdir(directory);
    await writeFile(places.disk, directory, identity);
  }
}

/** Does not create the directory, which would hide its loss from a running process. */
async function writeFile(disk: Disk, directory: string, identity: Identity): Promise<void> {
  await replaceFile(disk, directory, FILE, encodeChecksummedJson({ version: VERSION, ...identity }));
}

async function readFile(disk: Disk, directory: string): Promise<Identity | undefined> {
  const path = `${directory}/${FILE}`;
  if ((await disk.stat(path)) === undefined) return undefined;
  const identity = decodeChecksummedJson(path, await readWholeFile(disk, path), VERSION);
  if (identity !== undefined) return identity as Identity;
  throw lostStore("CORRUPTION", `${path}: the identity file is damaged`, { details: { file: path } });
}

function lost(what: string): RheaError {
  return lostStore("DISK_LOST", `${what}; a store that lost its disk cannot resume`);
}
