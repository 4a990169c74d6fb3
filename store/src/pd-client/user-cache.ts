/**
 * Caches each user's grants, quota and weight from PD on disk, and who is over its quota, so that they hold after a
 * restart while PD is down.
 */
import type { Disk, Logger } from "@rhea/common";
import type { AdmissionController, Tenant } from "@rhea/common/admission";
import { TENANT_WEIGHT, weightOf, type QuotaState, type User, type UserUsage } from "@rhea/proto";
import type { Permissions } from "../base/api.js";
import { permissionsOf } from "../service/grants.js";
import { quotaError } from "../service/quotas.js";
import { CacheFile } from "./cache-file.js";

const byName = (list: readonly UserUsage[]) => new Map(list.map((usage) => [usage.name, usage]));

/** The users of the cluster; none before PD or the file has named any. */
export class UserCache {
  readonly #file: CacheFile;
  readonly #quotaFile: CacheFile;
  #permissions = new Map<string, Permissions>();
  #users: readonly User[] = [];
  /** The last usage of those that PD has found over their quota. */
  #overQuota = new Map<string, UserUsage>();
  #admission: AdmissionController | undefined;
  #tenants: readonly Tenant[] = [];
  /** The file is not created until the cluster has had a user. */
  #hasFile = false;

  constructor(disk: Disk, directory: string, logger: Logger) {
    this.#file = new CacheFile(disk, directory, "users.json", logger);
    this.#quotaFile = new CacheFile(disk, directory, "over-quota.json", logger);
  }

  /** Loads the persisted value. */
  async load(): Promise<void> {
    await this.#quotaFile.load((list) => (this.#overQuota = byName(list as UserUsage[])));
    await this.#file.load((users) => this.#take(users as User[]));
  }

  /**
   * The users' tenants. The controller holds tenants weakly, so this keeps their weights and counters between
   * connections.
   */
  get tenants(): readonly Tenant[] {
    return this.#tenants;
  }

  /** Sets the users' weights in `admission`, now and after every update. */
  applyWeightsTo(admission: AdmissionController): void {
    this.#admission = admission;
    for (const tenant of this.#tenants) tenant.weight = TENANT_WEIGHT.default;
    this.#tenants = this.#users.map((user) => {
      const tenant = admission.tenant("user", user.name);
      tenant.weight = weightOf(user);
      return tenant;
    });
  }

  /** Undefined for an unknown user. */
  permissionsOf(name: string): Permissions | undefined {
    return this.#permissions.get(name);
  }

  /** Replaces all users, at once. */
  update(users: readonly User[]): void {
    this.#take(users);
    if (this.#hasFile) this.#file.save(users);
  }

  updateQuotas({ overQuota, undecided }: QuotaState): void {
    const kept = undecided.flatMap((name) => this.#overQuota.get(name) ?? []);
    if (this.#overQuota.size + overQuota.length > 0) this.#quotaFile.save([...kept, ...overQuota]);
    this.#overQuota = byName([...kept, ...overQuota]);
    this.#applyQuotas();
  }

  #applyQuotas(): void {
    for (const user of this.#users) {
      const [permissions, usage] = [this.#permissions.get(user.name), this.#overQuota.get(user.name)];
      if (permissions !== undefined && (usage ?? permissions.quotaError) !== undefined)
        this.#permissions.set(user.name, { ...permissions, quotaError: usage && quotaError(user, usage) });
    }
  }

  #take(users: readonly User[]): void {
    this.#permissions = new Map(users.map(({ name, grants }) => [name, permissionsOf(grants)]));
    this.#hasFile ||= users.length > 0;
    this.#users = users;
    this.#applyQuotas();
    if (this.#admission !== undefined) this.applyWeightsTo(this.#admission);
  }
}
