/** The storage under a backup repository: a directory, an S3 prefix or memory. */
import { RheaError } from "@rhea/common";

export interface ObjectInfo {
  readonly name: string;
  readonly bytes: number;
}

/**
 * Names are relative paths with `/` as the separator. Transient failures are retried, and all others are thrown as a
 * `RheaError`.
 */
export interface ObjectStore {
  /** The path or URL, for messages. It contains no credentials. */
  readonly location: string;
  /** Atomic, and durable once it resolves. A write-once store refuses a name that exists. */
  put(name: string, body: Uint8Array): Promise<void>;
  /** Resolves to undefined if there is no such object. */
  get(name: string): Promise<Buffer | undefined>;
  /**
   * All objects whose names begin with `prefix`, at any depth, in ascending order. The prefix may end inside a path
   * component. A listing must include every finished put, or throw: retention deletes data that no listed manifest
   * needs, and an empty listing lets a new cluster start empty.
   */
  list(prefix: string): AsyncIterable<ObjectInfo>;
  /** Does the work of {@link listFolders} without listing every object. */
  folders?(parent: string): Promise<string[]>;
  /** Whether each object is a file, so that small ones are worth packing. */
  readonly usesInodes?: boolean | undefined;
  /** Succeeds if there is no such object. A write-once store refuses, for ever or until the object's lock ends. */
  delete(name: string): Promise<void>;
  /** Whether the last deletion only hid its object, in a versioned bucket that refused to delete the version. */
  keepsDeletedVersions?(): boolean;
}

/** The names of the folders directly in `parent`, which ends with a slash, in any order. Some may be empty. */
export async function listFolders(store: ObjectStore, parent: string): Promise<string[]> {
  if (store.folders !== undefined) return store.folders(parent);
  const folders = new Set<string>();
  for await (const { name } of store.list(parent)) folders.add(folderIn(parent, name));
  return [...folders].filter((folder) => folder !== "");
}

/** The folder directly in `parent` that contains `name`, or empty. */
export function folderIn(parent: string, name: string): string {
  return name.startsWith(parent) ? name.slice(parent.length, Math.max(0, name.indexOf("/", parent.length))) : "";
}

/** Whether a store's permissions or locks forbade the request. */
export function isRefusal(thrown: unknown): boolean {
  const { code } = RheaError.from(thrown);
  return code === "PERMISSION_DENIED" || code === "OPERATION_REFUSED";
}
