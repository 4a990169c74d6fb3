/**
 * What happens to one tenant's prefix and keyspace around a saved state, and the safeguards that must hold once an
 * operation has gone back to it. The safeguards are the columns of the table in `operations.ts`.
 */
import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import type { RheaClient } from "@rhea/client";
import type { TlsFiles } from "@rhea/common";
import { IDEMPOTENCY, type CallerIdentity, type IdempotentOptions } from "@rhea/proto";
import { until } from "../harness/process.js";
import { newTenantCa } from "../harness/tenant-ca.js";
import { WAIT_MS, type Site } from "./site.js";

const USERS = ["kept", "removed", "narrowed", "revoked"] as const;
const KEY = btoa("k");

const present = <T>(value: T | undefined): T => value ?? assert.fail("it is absent");

/** Where the data is after an operation. */
export interface Outcome {
  readonly kv: RheaClient;
  /** Absent for embedded nodes. */
  readonly site?: Site;
  /** Default: the tenant's own. */
  readonly keyspace?: string;
}

/** The native keys of a tenant, which need no PD. */
export class Counters {
  readonly prefix: string;
  readonly #repeats: CallerIdentity[];
  #issued = { sequence: 0, newSequence: 0, newName: "", token: 0, versions: new Set<string>() };

  constructor(name: string) {
    this.prefix = `${name}/`;
    const issuedAt = Date.now();
    const session = { clientId: randomBytes(16), lowestOutstanding: 1, issuedAt };
    this.#repeats = [
      { id: randomBytes(16), issuedAt, fingerprint: randomBytes(8) },
      { session, seq: 1 },
    ];
  }

  async prepare(kv: RheaClient): Promise<void> {
    await kv.getSequence(`${this.prefix}invoices`, 5);
    await this.#write(kv, 1);
    for (const identity of this.#repeats) await this.#once(kv, identity);
  }

  /** Takes the numbers that the saved state lacks. */
  async advance(kv: RheaClient): Promise<void> {
    await this.#write(kv, 20);
    this.#issued.sequence = (await kv.getSequence(`${this.prefix}invoices`, 5)).end;
    this.#issued.newName = `${this.prefix}new-${this.#issued.sequence}`;
    this.#issued.newSequence = (await kv.getSequence(this.#issued.newName, 5)).end;
    this.#issued.token = await this.#token(kv);
  }

  async sequences({ kv }: Outcome): Promise<void> {
    assert.ok((await kv.getSequence(`${this.prefix}invoices`)).start >= this.#issued.sequence);
    assert.ok((await kv.getSequence(this.#issued.newName)).start >= this.#issued.newSequence);
  }

  async fencingTokens({ kv }: Outcome): Promise<void> {
    assert.ok((await this.#token(kv)) > this.#issued.token);
  }

  async versions({ kv }: Outcome): Promise<void> {
    const before = this.#issued.versions.size;
    await this.#write(kv, 40);
    assert.equal(this.#issued.versions.size, before + 40);
  }

  async repeatedWrites({ kv }: Outcome): Promise<void> {
    const key = `${this.prefix}once`;
    await kv.put(key, "later");
    for (const identity of this.#repeats)
      await this.#once(kv, identity).catch((error: unknown) => assert.match(String(error), /unknown|may have been/));
    assert.equal(String(await kv.get(key)), "later");
    await this.#once(kv, { id: randomBytes(16), issuedAt: Date.now(), fingerprint: randomBytes(8) });
    assert.equal(String(await kv.get(key)), "once", "a new write is refused");
  }

  #once(kv: RheaClient, identity: CallerIdentity): Promise<unknown> {
    const options: IdempotentOptions = { [IDEMPOTENCY]: identity };
    return kv.putEntry(`${this.prefix}once`, "once", options);
  }

  async #write(kv: RheaClient, times: number): Promise<void> {
    for (let at = 0; at < times; at++)
      this.#issued.versions.add((await kv.putEntry(`${this.prefix}balance`, String(at))).version);
  }

  async #token(kv: RheaClient): Promise<number> {
    const lock = kv.lock(`${this.prefix}job`, { leaseMs: 30_000 });
    await lock.lock();
    const token = lock.fencingToken;
    await lock.unlock();
    return token;
  }
}

/** The native users of a tenant. Each has a certificate for every site, from before its lock-out. */
export class NativeUsers {
  readonly #name: string;
  readonly #certificates = new Map<string, TlsFiles>();

  constructor(name: string) {
    this.#name = name;
  }

  /** A cluster that gets its users from a backup needs only the certificates. */
  async prepare(site: Site, { isAdded = true } = {}): Promise<void> {
    for (const user of USERS) {
      if (isAdded) await site.ctl(`user add ${this.#name}-${user} --write ${this.#name}/`);
      this.#certificates.set(`${site.id} ${user}`, await site.userCertificate(`${this.#name}-${user}`));
    }
  }

  async lockOut(site: Site): Promise<void> {
    await site.ctl(`user delete ${this.#name}-removed`);
    await site.ctl(`user set ${this.#name}-narrowed --read ${this.#name}/`);
    const list = [{ role: "client", name: `${this.#name}-revoked`, beforeMs: Date.now() }];
    await site.kv.admin.setClusterConfig({ revocations: { list } });
  }

  async #writes(user: (typeof USERS)[number], { site }: Outcome): Promise<boolean> {
    assert.ok(site !== undefined);
    const writes = (name: string) =>
      site.admits(present(this.#certificates.get(`${site.id} ${name}`)), (kv) => kv.put(`${this.#name}/by`, name));
    await until("the remaining user gets in", () => writes("kept"), WAIT_MS);
    return writes(user);
  }

  removedUsers = async (outcome: Outcome) => assert.equal(await this.#writes("removed", outcome), false);
  grants = async (outcome: Outcome) => assert.equal(await this.#writes("narrowed", outcome), false);
  revokedCertificates = async (outcome: Outcome) => assert.equal(await this.#writes("revoked", outcome), false);
}

/** The keyspace of a tenant, which admits passwords. */
export class Keyspace {
  readonly name: string;
  #leakedToken: string | undefined;
  #oldCa: Uint8Array = new Uint8Array();
  #revision = 0;

  constructor(name: string) {
    this.name = name;
  }

  async prepare(site: Site): Promise<void> {
    const { clientCas, client } = await newTenantCa(this.name);
    this.#oldCa = present(clientCas.certificates[0]);
    await site.kv.admin.keyspaces.create(this.name, { settings: { clientCas, passwordLogin: true } });
    const calls: [string, object][] = [
      ["kv/put", { key: KEY }],
      ["auth/role/add", { name: "reader" }],
      ["auth/role/grant", { name: "reader", perm: { permType: "READ", key: KEY } }],
      ...["root", "leaked", "removed", "demoted"].flatMap((name): [string, object][] => [
        ["auth/user/add", { name, password: "old" }],
        ["auth/user/grant", { user: name, role: name === "demoted" ? "reader" : "root" }],
      ]),
      ["auth/enable", {}],
    ];
    for (const [path, body] of calls) assert.equal((await site.etcd(this.name, path, body, client))[0].code, undefined);
    this.#leakedToken = await until("a login", () => this.#login({ site }, "leaked").catch(() => undefined), WAIT_MS);
  }

  async lockOut(site: Site): Promise<void> {
    await this.#asRoot({ site }, "auth/user/changepw", { name: "leaked", password: "new" });
    await this.#asRoot({ site }, "auth/user/delete", { name: "removed" });
    await this.#asRoot({ site }, "auth/role/revoke", { role: "reader", key: KEY });
    const { keyspaces } = site.kv.admin;
    const { clientCas } = await newTenantCa(this.name);
    await keyspaces.configure(present(await keyspaces.describe(this.name)), { clientCas });
  }

  async advance(site: Site): Promise<void> {
    for (let at = 0; at < 3; at++) this.#revision = await this.#put({ site });
  }

  async snapshot(site: Site): Promise<Buffer> {
    const answers = await this.#asRoot({ site }, "maintenance/snapshot", {});
    return Buffer.concat(answers.map(({ result }) => Buffer.from(result?.blob ?? "", "base64")));
  }

  async keyspaceUsers(outcome: Outcome): Promise<void> {
    await this.#put(outcome);
    assert.deepEqual(
      [await this.#login(outcome, "leaked"), await this.#login(outcome, "removed")],
      [undefined, undefined],
    );
  }

  async keyspaceRoles(outcome: Outcome): Promise<void> {
    await this.#put(outcome);
    const token = (await this.#login(outcome, "demoted")) ?? assert.fail("it cannot log in");
    assert.equal((await this.#call(outcome, "kv/range", { key: KEY }, token))[0].code, 7);
  }

  async keyspaceTokens(outcome: Outcome): Promise<void> {
    await this.#put(outcome);
    assert.equal((await this.#call(outcome, "kv/range", { key: KEY }, this.#leakedToken))[0].code, 16);
  }

  async keyspaceCas({ kv, keyspace = this.name }: Outcome): Promise<void> {
    const { settings } = present(await kv.admin.keyspaces.describe(keyspace));
    assert.ok(settings?.clientCas?.certificates.every((ca) => Buffer.compare(ca, this.#oldCa) !== 0));
  }

  /** A watcher that resumes either gets the next revision, or must list again. */
  async etcdRevisions(outcome: Outcome): Promise<void> {
    const { revision, compactedRevision } = present(
      await outcome.kv.admin.keyspaces.describe(outcome.keyspace ?? this.name),
    );
    const continues = revision >= this.#revision && revision < this.#revision + 10;
    assert.ok(continues || compactedRevision > this.#revision + 1, `${this.#revision}, then ${revision}`);
  }

  #call({ site, keyspace = this.name }: Partial<Outcome>, path: string, body: object, token?: string) {
    return present(site).etcd(keyspace, path, body, { token });
  }

  async #login(where: Partial<Outcome>, name: string): Promise<string | undefined> {
    return (await this.#call(where, "auth/authenticate", { name, password: "old" }))[0].token;
  }

  async #asRoot(where: Partial<Outcome>, path: string, body: object) {
    const token = await until("root logs in", () => this.#login(where, "root").catch(() => undefined), WAIT_MS);
    const answers = await this.#call(where, path, body, token);
    assert.equal(answers[0].code, undefined, JSON.stringify(answers[0]));
    return answers;
  }

  async #put(where: Partial<Outcome>): Promise<number> {
    return Number((await this.#asRoot(where, "kv/put", { key: KEY }))[0].header?.revision);
  }
}

export interface Tenant {
  readonly counters: Counters;
  readonly users: NativeUsers;
  readonly keyspace: Keyspace;
}

/** Each kind of state that going back in time could undo, with its check. */
export const SAFEGUARDS = {
  removedUsers: ({ users }, outcome) => users.removedUsers(outcome),
  grants: ({ users }, outcome) => users.grants(outcome),
  revokedCertificates: ({ users }, outcome) => users.revokedCertificates(outcome),
  // Before the other checks of the keyspace, which write to it.
  etcdRevisions: ({ keyspace }, outcome) => keyspace.etcdRevisions(outcome),
  keyspaceUsers: ({ keyspace }, outcome) => keyspace.keyspaceUsers(outcome),
  keyspaceRoles: ({ keyspace }, outcome) => keyspace.keyspaceRoles(outcome),
  keyspaceTokens: ({ keyspace }, outcome) => keyspace.keyspaceTokens(outcome),
  keyspaceCas: ({ keyspace }, outcome) => keyspace.keyspaceCas(outcome),
  // Before the other checks of native keys, whose writes raise the revision.
  fencingTokens: ({ counters }, outcome) => counters.fencingTokens(outcome),
  versions: ({ counters }, outcome) => counters.versions(outcome),
  sequences: ({ counters }, outcome) => counters.sequences(outcome),
  repeatedWrites: ({ counters }, outcome) => counters.repeatedWrites(outcome),
} satisfies Record<string, (tenant: Tenant, outcome: Outcome) => Promise<void>>;

export type Safeguard = keyof typeof SAFEGUARDS;
