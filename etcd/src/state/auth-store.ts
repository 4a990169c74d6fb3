/**
 * A keyspace's users and roles in memory. The maps always equal the stored rows: change them only with `saveUser` and
 * `saveRole`, which write the row and decode it again. Apply enforces `MAX_BYTES`, so all replicas must have the same
 * value.
 */
import { KeyspaceRole, KeyspaceUser, toBytes, type KeyspaceRecord } from "@rhea/proto";
import { Permission, PermissionType } from "@rhea/proto/etcd";
import type { Rows } from "../host.js";
import type { ImageAuth } from "../image.js";
import { CODE, EtcdError } from "../status.js";
import { ROW, ROW_OVERHEAD, nameKey, nameOfKey } from "./rows.js";
import { compareKeys, spanOf, type Span } from "./span.js";

/** The user and the role that may do everything. */
export const ROOT = "root";

/**
 * Merging a user's permissions or storing a role's cannot yield, and takes about 2 us per permission. Loading users and
 * roles checks this limit at apply (manage-auth.ts), so all replicas must have the same value.
 */
export const MAX_PERMISSIONS = 2_048;

/** The size limit of all users and roles. They stay in memory, and merging a user's permissions cannot yield. */
const MAX_BYTES = 1 << 20;
const FULL = new EtcdError(
  CODE.resourceExhausted,
  `rhea: the users and roles of a keyspace may take ${MAX_BYTES} bytes: delete some, or use another keyspace`,
);

/** The union of a user's permissions. Invariant: each list is sorted, and no two of its spans touch. */
export interface Permissions {
  readonly readable: readonly Span[];
  readonly writable: readonly Span[];
}

export class AuthStore {
  readonly users = new Map<string, KeyspaceUser>();
  readonly roles = new Map<string, readonly Permission[]>();
  readonly #rows: Pick<Rows, "put">;
  readonly #sizes = new Map<string, number>();
  #permissionCache: { readonly user: KeyspaceUser; readonly permissions: Permissions; readonly bytes: number }[] = [];
  #bytes = 0;

  constructor(rows: Pick<Rows, "put">) {
    this.#rows = rows;
  }

  get count(): number {
    return this.#sizes.size;
  }

  get bytes(): number {
    return this.#bytes;
  }

  /** Updates memory from a row, or its deletion, without writing it. Any change invalidates all cached permissions. */
  restore(key: string, row: Uint8Array | undefined): void {
    const [name, own] = [nameOfKey(key), row && new Uint8Array(row)];
    this.#bytes += (own === undefined ? 0 : key.length + own.length) - (this.#sizes.get(key) ?? 0);
    this.#permissionCache = [];
    if (own === undefined) {
      this.#sizes.delete(key);
      (key.startsWith(ROW.user) ? this.users : this.roles).delete(name);
      return;
    }
    this.#sizes.set(key, key.length + own.length);
    if (key.startsWith(ROW.user)) this.users.set(name, KeyspaceUser.decode(own));
    else this.roles.set(name, KeyspaceRole.decode(own).permissions.map(decodePermission));
  }

  /**
   * Stores a user, or deletes it if `user` is undefined. Throws without a change if that would exceed the size limit.
   */
  saveUser(name: string, user: KeyspaceUser | undefined): void {
    this.#save(nameKey(ROW.user, name), user && toBytes(KeyspaceUser, user));
  }

  /** Like {@link AuthStore.saveUser}, for a role. */
  saveRole(name: string, granted: readonly Permission[] | undefined): void {
    const permissions = granted?.map((permission) => toBytes(Permission, permission));
    this.#save(nameKey(ROW.role, name), permissions && toBytes(KeyspaceRole, { permissions }));
  }

  /** The users and roles of this moment, as a snapshot holds them. */
  toImage({ isAuthEnabled, authRevision }: Readonly<KeyspaceRecord>): ImageAuth {
    const users = Array.from(this.users, ([name, user]) => ({
      name,
      password: user.bcryptHash ?? user.password,
      roles: user.roles,
      options: { noPassword: user.refusesPassword },
    }));
    const roles = Array.from(this.roles, ([name, granted]) => ({ name, permissions: [...granted] }));
    return { isEnabled: isAuthEnabled, revision: authRevision, users, roles };
  }

  permissionsOf(user: KeyspaceUser): Permissions {
    const known = this.#permissionCache.find((one) => one.user === user)?.permissions;
    if (known !== undefined) return known;
    const granted = user.roles.flatMap((role) => this.roles.get(role) ?? []);
    const spansExcept = (type: PermissionType) => join(granted.filter(({ permType }) => permType !== type).map(spanOf));
    const permissions = { readable: spansExcept(PermissionType.WRITE), writable: spansExcept(PermissionType.READ) };
    const bytes = user.roles.reduce((sum, role) => sum + (this.#sizes.get(nameKey(ROW.role, role)) ?? 0), 0);
    let freeBytes = this.#bytes + PERMISSION_CACHE.spareBytes - bytes;
    const others = this.#permissionCache
      .slice(0, PERMISSION_CACHE.count - 1)
      .filter((one) => (freeBytes -= one.bytes) >= 0);
    this.#permissionCache = [{ user, permissions, bytes }, ...others];
    return permissions;
  }

  #save(key: string, row: Uint8Array | undefined): void {
    const more = row === undefined ? 0 : key.length + row.length - (this.#sizes.get(key) ?? -ROW_OVERHEAD);
    if (more > 0 && this.#bytes + this.count * ROW_OVERHEAD + more > MAX_BYTES) throw FULL;
    this.#rows.put(key, row);
    this.restore(key, row);
  }
}

/**
 * Bounds the cache of merged permissions to the size of all rows plus `spareBytes`, since users may share one large
 * role.
 */
const PERMISSION_CACHE = { count: 32, spareBytes: 16 << 10 } as const;

const decodePermission = (bytes: Uint8Array): Permission => Permission.decode(bytes);

function join(spans: Span[]): Span[] {
  const joined: Span[] = [];
  for (const span of spans.sort((a, b) => compareKeys(a.start, b.start))) {
    const last = joined.at(-1);
    if (last === undefined || last.end < span.start) joined.push(span);
    else if (last.end < span.end) joined[joined.length - 1] = { start: last.start, end: span.end, isSingle: false };
  }
  return joined;
}
