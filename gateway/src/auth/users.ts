/**
 * The users in `usersDir`, each with a client that opens at its first request. Clients reload their own certificates.
 *
 * Each client connects with its own user's certificate, so the stores enforce that user's grants. A user who is removed
 * from users.json cannot log in from the next reload on. Files named users-N.json add to that list, so that the
 * directory can be put together from several Secrets.
 */
import { readFileSync, readdirSync } from "node:fs";
import { join } from "node:path";
import type { ConnectOptions } from "@rhea/client";
import { connect } from "@rhea/client/env-node";
import { RheaError, authorOf, callerUri, matchesSubject, serviceAccountSubject } from "@rhea/common";
import type { Identity, Logger, Subject, TlsFiles } from "@rhea/common";
import { TlsSource, grpcNet } from "@rhea/rpc";
import { Type, type Static } from "@sinclair/typebox";
import { Ajv } from "ajv";
import { Problem } from "../http/problem.js";
import type { Login } from "./authenticator.js";
import { AuthorLogins } from "./author-logins.js";
import type { LoginFiles } from "./login-files.js";
import { RevocationSource } from "./revocation-source.js";
import { UserRevocation } from "./user-revocation.js";
import { MAX_LOGIN_CHECK_MS } from "./config.js";

const RELOAD_MS = 1_000;
/** Limits for a refusal's message. */
const [SHOWN_USERS, MAX_NAME_LENGTH] = [10, 128];
/** A removed user's client stays open until its watches have checked their login. */
const CLOSE_DELAY_MS = MAX_LOGIN_CHECK_MS;
const ACCOUNT = Type.Object({ namespace: Type.String(), name: Type.String() }, { additionalProperties: false });
const USERS_FILE = Type.Array(
  Type.Object(
    { name: Type.String({ pattern: "^[a-z0-9.-]+$" }), serviceAccounts: Type.Optional(Type.Array(ACCOUNT)) },
    { additionalProperties: false },
  ),
);

type Target = ConnectOptions & { readonly clusterId: number };

/** A RheaUser's name without the suffix that a revocation replaces. */
const stemOf = (user: string): string => user.replace(/\.[\da-f]{8}$/, "");

export const isNamed = (user: string, name: string): boolean => name === user || name === stemOf(user);

/** Closes the connection, because the caller can present a new certificate only in a new handshake. */
const refuseCertificate = (user: string, detail: string): Problem =>
  new Problem("PERMISSION_DENIED", detail, {
    caller: { user },
    isLoginRefused: true,
    headers: { connection: "close" },
  });

export class Users {
  readonly files: LoginFiles;
  readonly #authors = new AuthorLogins((user, author) => this.#open(user, author));
  readonly #directory: string;
  readonly #target: Target;
  readonly #ajv = new Ajv();
  readonly #timer: NodeJS.Timeout;
  readonly #logins = new Map<string, Promise<Login>>();
  readonly #revocations = new Map<string, UserRevocation>();
  #text: string | undefined;
  #names: readonly string[] = [];
  /** By each name that a caller may give. */
  #byName = new Map<string, string>();
  /** By `NAMESPACE/NAME`, the users that name a ServiceAccount. */
  readonly #owners = new Map<string, Set<string>>();
  /** By {@link stemOf}, of all users so far. */
  readonly #renamedAtMs = new Map<string, number>();
  #probes = 0;
  #isReady = false;

  /** Throws INVALID_CONFIG for a missing or malformed users.json. Later, such a file leaves the users as they are. */
  constructor(directory: string, files: LoginFiles, target: Target, logger: Logger) {
    this.#directory = directory;
    this.files = files;
    this.#target = target;
    this.#load();
    files.load();
    let warning = "";
    this.#timer = setInterval(() => {
      void this.#authors.closeIdle();
      try {
        files.load();
        this.#load();
        warning = "";
      } catch (error) {
        const { message } = RheaError.from(error);
        if (message !== warning) logger.log("warn", `${message}; keeping the current users`);
        warning = message;
      }
    }, RELOAD_MS).unref();
  }

  /** `account`: `NAMESPACE/NAME`. Rejects with PERMISSION_DENIED unless one user alone, or the named one, lists it. */
  async loginAsServiceAccount(account: string, named: string | undefined): Promise<Login> {
    const [namespace = "", name = ""] = account.split("/");
    const subject = serviceAccountSubject({ namespace, name });
    const owners = [...(this.#owners.get(account) ?? [])];
    const [user, other] = named === undefined ? owners : owners.filter((owner) => isNamed(owner, named));
    if (user !== undefined && other === undefined && (await this.#isListed(user, [subject])))
      return { ...(await this.#authors.login(user, authorOf({ name: subject.name ?? "" }))), serviceAccount: account };
    const none = named === undefined ? "no user" : `no user named ${named.slice(0, MAX_NAME_LENGTH)}`;
    const whose = user === undefined || other === undefined ? none : `both ${user} and ${other}`;
    throw new Problem(
      "PERMISSION_DENIED",
      `the ServiceAccount ${account} belongs to ${whose}: list it in the serviceAccounts of one user`,
      { caller: { serviceAccount: account }, isLoginRefused: true },
    );
  }

  /** Rejects with PERMISSION_DENIED, and `advice` in the message, unless a subject of the named user matches. */
  async loginAsSubject(identity: Identity, named: string | undefined, advice = ""): Promise<Login> {
    const author = authorOf(identity);
    const matching = (user: string) => this.files.subjectsOf(user).filter((one) => matchesSubject(one, identity));
    const user = named === undefined ? undefined : this.#byName.get(named);
    const subjects = user === undefined ? [] : matching(user);
    if (user !== undefined && subjects.length > 0 && (await this.#isListed(user, subjects)))
      return this.#authors.login(user, author);
    const others = this.#names.filter((one) => one !== user && matching(one).length > 0).map(stemOf);
    const listed = others.length === 0 ? "" : `; it may act as ${others.slice(0, SHOWN_USERS).join(", ")}`;
    const problem =
      named === undefined && others.length > 0
        ? "must name its user, with --user or the header Rhea-User"
        : `matches no subject of ${named?.slice(0, MAX_NAME_LENGTH) ?? "any user"}`;
    throw new Problem("PERMISSION_DENIED", `${author} ${problem}${listed}${advice}`, {
      caller: { author, ...(user !== undefined && { user }) },
      isLoginRefused: true,
    });
  }

  /**
   * Rejects with PERMISSION_DENIED for an unknown user. A user must get the same client each time: a watch compares
   * clients by identity at each heartbeat, and ends if they differ.
   */
  async login(user: string): Promise<Login> {
    if (!this.#names.includes(user))
      throw refuseCertificate(user, `the gateway has no user ${user}: it was removed or revoked, or is very new`);
    const known = this.#logins.get(user);
    if (known !== undefined) return known;
    const opening = this.#open(user);
    this.#logins.set(user, opening);
    try {
      return await opening;
    } catch (error) {
      if (this.#logins.get(user) === opening) this.#logins.delete(user);
      throw error;
    }
  }

  /** Like {@link Users.login}, for a certificate that is valid from `notBeforeMs`. Refuses a revoked one. */
  async loginByCertificate(user: string, notBeforeMs: number): Promise<Login> {
    const login = await this.login(user);
    if (!(await this.#revocationOf(login).revokes(notBeforeMs))) return login;
    throw refuseCertificate(user, `this certificate of ${user} is revoked: read its Secret again`);
  }

  /**
   * Rejects until the cluster has answered once. Probes try the users in turn, in case one has a broken certificate.
   */
  async ready(): Promise<void> {
    const user = this.#names[this.#probes++ % this.#names.length];
    if (!this.#isReady && user !== undefined) await this.login(user);
    this.#isReady = true;
  }

  async close(): Promise<void> {
    clearInterval(this.#timer);
    this.#names = [];
    await Promise.all([this.#closeRemoved(), this.#authors.closeIdle(0)]);
  }

  async #isListed(user: string, subjects: readonly Subject[]): Promise<boolean> {
    return this.#revocationOf(await this.login(user)).listsAny(subjects);
  }

  #revocationOf(login: Login): UserRevocation {
    return this.#revocations.getOrInsertComputed(login.user, () => this.#watchRevocation(login));
  }

  #filesOf(user: string): TlsFiles {
    const path = (file: string) => join(this.#directory, file);
    return { caFile: path("ca.crt"), certFile: path(`user-${user}.crt`), keyFile: path(`user-${user}.key`) };
  }

  #watchRevocation({ user, kv, net }: Login): UserRevocation {
    const { pd = [], stores = [], clusterId } = this.#target;
    const [tls, admin] = [this.#filesOf(user), pd.length === 0 ? undefined : kv.admin];
    return new UserRevocation(new RevocationSource({ admin, net, stores, clusterId }), tls.certFile);
  }

  async #open(user: string, author?: string): Promise<Login> {
    const tls = this.#filesOf(user);
    const { owner } = new TlsSource(tls, {}).material;
    const expected = callerUri({ clusterId: this.#target.clusterId, role: "client", name: user });
    // An administrator's certificate in this place would give the user every key.
    if (owner === undefined || callerUri(owner) !== expected)
      throw new RheaError("INVALID_CONFIG", `the gateway's ${tls.certFile} must name ${expected}`);
    const net = grpcNet({ tls, author });
    const kv = await connect({ ...this.#target, credentialsDir: false }, { net });
    return { user, ...(author !== undefined && { author }), renamedAtMs: this.#renamedAtMs.get(stemOf(user)), kv, net };
  }

  #load(): void {
    let file = join(this.#directory, "users.json");
    try {
      const more = readdirSync(this.#directory).filter((name) => /^users-\d+\.json$/.test(name));
      const files = [file, ...more.map((name) => join(this.#directory, name))];
      const texts = files.map((each) => readFileSync((file = each), "utf8"));
      if (texts.join() === this.#text) return;
      const users = files.flatMap((each, at) => {
        file = each;
        const list: unknown = JSON.parse(texts[at] ?? "");
        if (this.#ajv.validate<Static<typeof USERS_FILE>>(USERS_FILE, list)) return list;
        throw new RheaError("INVALID_CONFIG", this.#ajv.errorsText());
      });
      this.#text = texts.join();
      this.#replace(users);
    } catch (cause) {
      throw new RheaError("INVALID_CONFIG", `${file}: ${RheaError.from(cause).message}`, { cause });
    }
  }

  #replace(users: Static<typeof USERS_FILE>): void {
    const before = new Set(this.#names);
    this.#names = users.map(({ name }) => name);
    for (const stem of this.#names.filter((name) => !before.has(name)).map(stemOf))
      this.#renamedAtMs.set(stem, this.#renamedAtMs.has(stem) ? Date.now() : 0);
    // A user's full name wins over another's stem.
    this.#byName = new Map(
      [stemOf, String].flatMap((nameOf) => this.#names.map((user) => [nameOf(user), user] as const)),
    );
    this.#owners.clear();
    for (const { name: user, serviceAccounts = [] } of users)
      for (const account of serviceAccounts.map(({ namespace, name }) => `${namespace}/${name}`))
        this.#owners.set(account, (this.#owners.get(account) ?? new Set<string>()).add(user));
    // The delay lets a removed user's watches end with PERMISSION_DENIED at their next heartbeat, before their client
    // closes.
    setTimeout(() => void this.#closeRemoved(), CLOSE_DELAY_MS).unref();
  }

  /** A client that failed to open has reported that to its requests. */
  async #closeRemoved(): Promise<void> {
    const removed = [...this.#logins].filter(([user]) => !this.#names.includes(user));
    for (const [user] of removed) {
      this.#logins.delete(user);
      this.#revocations.get(user)?.close();
      this.#revocations.delete(user);
    }
    await Promise.allSettled(removed.map(async ([, login]) => (await login).kv.close()));
  }
}
