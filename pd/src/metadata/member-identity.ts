/**
 * This PD member's identity, in a file of its data directory: created at the first start, checked at every later one.
 *
 * A joining member writes its uuid before it asks for an id, so after a crash it asks with the same uuid and gets the
 * same id. Each write replaces the file atomically. The caller must hold the directory's lock.
 */
import { randomClusterId, readWholeFile, replaceFile, RheaError, type Disk, type Rng } from "@rhea/common";

/** The local operator reads `isReady` from this file as plain JSON (operator/src/platforms/process/data-files.ts). */
const FILE = "identity.json";
const FORMAT = 1;
/** The founding member's id. Other ids come from PD's allocator, which starts above it. */
export const FIRST_MEMBER = 1;

/** The identity, already advanced for this start. */
export interface MemberIdentity {
  /** 0 for a joining member that does not know its cluster yet. */
  readonly clusterId: number;
  /** 0 until PD's leader has assigned an id. */
  readonly memberId: number;
  readonly name: string;
  /** Hexadecimal. */
  readonly uuid: string;
  /** Rises by one at every start. */
  readonly incarnation: number;
  /** False until this member had the metadata region once: from then on its absence is a loss, not a first start. */
  readonly isReady: boolean;
}

interface IdentityFile extends MemberIdentity {
  readonly format: number;
}

/**
 * Reads the identity and durably increments its incarnation, or creates a new identity.
 * - `isExpected`: an empty directory means a lost disk.
 * - `joins`: a new identity gets its member id later. Otherwise it is the founding member.
 * - `clusterId`: if undefined, the directory's id is used, or a random one for a founding member.
 * - `copyOf`: clusters of which the directory may be a copy. Such a copy adopts `clusterId`.
 *
 * Throws DISK_LOST, CLUSTER_MISMATCH (other cluster or member name), VERSION_UNSUPPORTED, CORRUPTION.
 */
export async function openMemberIdentity(options: {
  readonly disk: Disk;
  readonly rng: Rng;
  readonly directory: string;
  readonly clusterId: number | undefined;
  readonly copyOf: readonly number[];
  readonly name: string;
  readonly isExpected: boolean;
  readonly joins: boolean;
  /** All other members are lost, so a member that has not joined yet becomes the founding member. Default false. */
  readonly reinitializes?: boolean;
}): Promise<MemberIdentity> {
  const { disk, rng, directory, clusterId, name } = options;
  const path = `${directory}/${FILE}`;
  const known = await readIdentity(disk, path);
  if (known === undefined && options.isExpected) {
    throw new RheaError(
      "DISK_LOST",
      `PD ${name}: ${directory} has no identity, though initialState is "existing": its disk is lost`,
    );
  }
  const recorded = known?.clusterId ?? 0;
  const isOther = ![0, clusterId ?? recorded, ...options.copyOf].includes(recorded);
  if (known !== undefined && (isOther || known.name !== name)) {
    throw new RheaError(
      "CLUSTER_MISMATCH",
      `${path} belongs to PD ${known.name} of cluster ${recorded}, not to PD ${name} of cluster ${clusterId ?? recorded}: use another dataDir`,
    );
  }
  if (options.reinitializes === true && known?.isReady === false && known.memberId > FIRST_MEMBER) {
    const what = `PD ${name} was accepted by members that are lost, and never received their records`;
    throw new RheaError("DISK_LOST", `${what}: delete ${directory} to reinitialize`);
  }
  const hasId = known !== undefined && (known.memberId !== 0 || options.reinitializes !== true);
  const identity: MemberIdentity = {
    clusterId: clusterId ?? (recorded !== 0 || options.joins ? recorded : randomClusterId(rng)),
    memberId: hasId ? known.memberId : options.joins ? 0 : FIRST_MEMBER,
    name,
    uuid: known?.uuid ?? rng.bytes(16).toString("hex"),
    incarnation: (known?.incarnation ?? 0) + 1,
    isReady: known?.isReady ?? false,
  };
  await disk.mkdir(directory);
  await writeIdentity(disk, directory, identity);
  return identity;
}

/** Lets a running process check that the identity file still matches `identity`. Returns the reason if it does not. */
export async function verifyMemberIdentity(
  disk: Disk,
  directory: string,
  { name, uuid, incarnation }: MemberIdentity,
): Promise<RheaError | undefined> {
  const path = `${directory}/${FILE}`;
  try {
    const found = await readIdentity(disk, path);
    if (found?.uuid === uuid && found.incarnation === incarnation) return undefined;
    const what = found === undefined ? "gone" : "another process's";
    return new RheaError("DISK_LOST", `${path} is ${what} while PD ${name} runs: its disk is lost`);
  } catch (error) {
    return RheaError.from(error);
  }
}

/** Notes, durably, that the metadata region exists from now on. */
export async function markReady(disk: Disk, directory: string, identity: MemberIdentity): Promise<void> {
  if (!identity.isReady) await writeIdentity(disk, directory, { ...identity, isReady: true });
}

/** Notes, durably, the ids that PD's leader gave. */
export async function setMemberId(
  disk: Disk,
  directory: string,
  identity: MemberIdentity,
  ids: Pick<MemberIdentity, "clusterId" | "memberId">,
): Promise<MemberIdentity> {
  const named = { ...identity, ...ids };
  await writeIdentity(disk, directory, named);
  return named;
}

function writeIdentity(disk: Disk, directory: string, identity: MemberIdentity): Promise<void> {
  return replaceFile(disk, directory, FILE, Buffer.from(`${JSON.stringify({ format: FORMAT, ...identity })}\n`));
}

async function readIdentity(disk: Disk, path: string): Promise<MemberIdentity | undefined> {
  if ((await disk.stat(path)) === undefined) return undefined;
  const text = (await readWholeFile(disk, path)).toString();
  const file = parse(text, path);
  if (file.format !== FORMAT) {
    throw new RheaError("VERSION_UNSUPPORTED", `${path} has format ${file.format}, this version reads ${FORMAT}`);
  }
  return file;
}

function parse(text: string, path: string): IdentityFile {
  try {
    const file = JSON.parse(text) as Partial<IdentityFile> | null;
    const { format, clusterId, memberId, name, uuid, incarnation, isReady } = file ?? {};
    if (
      format !== undefined &&
      clusterId !== undefined &&
      memberId !== undefined &&
      name !== undefined &&
      uuid !== undefined &&
      incarnation !== undefined
    ) {
      return { format, clusterId, memberId, name, uuid, incarnation, isReady: isReady === true };
    }
  } catch (cause) {
    throw damaged(path, "is not JSON", cause);
  }
  throw damaged(path, "lacks a field");
}

function damaged(path: string, what: string, cause?: unknown): RheaError {
  const advice =
    "restore it, or delete the whole directory: other members replace this one, and where there is none, rheactl pd rebuild recovers the records from the stores";
  return new RheaError("CORRUPTION", `${path} ${what}: ${advice}`, { cause, details: { file: path } });
}
