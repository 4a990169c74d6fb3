/**
 * The optional files of `usersDir` that say who may act as a user (docs/internals/logins.md). A mistake in one file or
 * entry must not keep a removal in another from taking effect, so each is read on its own, and what is invalid admits
 * nobody.
 */
import { X509Certificate } from "node:crypto";
import { readFileSync, readdirSync } from "node:fs";
import { join } from "node:path";
import { RheaError, decodeText, pemCertificates, subjectProblem, type Logger, type Subject } from "@rhea/common";
import { Type, type Static, type TSchema } from "@sinclair/typebox";
import { Ajv } from "ajv";
import { ISSUER, Issuer } from "./issuer.js";

const optionalText = () => Type.Optional(Type.String());
/** An unknown field may be a misspelled condition, without which the subject would admit more. */
const SUBJECT = Type.Object(
  {
    kind: Type.Optional(Type.Union([Type.Literal("User"), Type.Literal("Group")])),
    name: optionalText(),
    issuer: optionalText(),
    user: optionalText(),
    group: optionalText(),
    claims: Type.Optional(Type.Record(Type.String(), Type.String())),
  },
  { additionalProperties: false },
);
const LIST = Type.Array(Type.Unknown());
const SUBJECTS_FILE = Type.Record(Type.String(), LIST);
const FILE_NAME = /^(?:subjects(?:-\d+)?\.json|issuers\.json|login-ca\.crt)$/;

export class LoginFiles {
  issuers: readonly Issuer[] = [];
  /** They sign people's certificates. */
  loginCas: readonly X509Certificate[] = [];
  readonly #directory: string;
  readonly #logger: Logger;
  readonly #ajv = new Ajv();
  #subjects = new Map<string, Subject[]>();
  #loaded = "";

  constructor(directory: string, logger: Logger) {
    this.#directory = directory;
    this.#logger = logger;
  }

  subjectsOf(user: string): readonly Subject[] {
    return this.#subjects.get(user) ?? [];
  }

  /** Throws if the folder or a file cannot be read, and then changes nothing. */
  load(): void {
    const names = readdirSync(this.#directory).filter((name) => FILE_NAME.test(name));
    const files = names.map((name) => [name, readFileSync(join(this.#directory, name))] as const);
    const loaded = files.map(([name, bytes]) => name + bytes.toString("latin1")).join("\0");
    if (loaded === this.#loaded) return;
    const earlier = this.issuers;
    [this.#loaded, this.#subjects, this.issuers, this.loginCas] = [loaded, new Map<string, Subject[]>(), [], []];
    for (const [name, bytes] of files)
      this.#orIgnore(name, () => {
        const text = decodeText(bytes, name);
        if (name === "login-ca.crt") this.loginCas = pemCertificates(text).map((pem) => new X509Certificate(pem));
        else if (name === "issuers.json") this.#takeIssuers(this.#checked(LIST, JSON.parse(text)), earlier);
        else this.#takeSubjects(name, this.#checked(SUBJECTS_FILE, JSON.parse(text)));
      });
  }

  #takeIssuers(entries: readonly unknown[], earlier: readonly Issuer[]): void {
    for (const [at, entry] of entries.entries())
      this.#orIgnore(`issuers.json: issuer ${at + 1}`, () => {
        const config = this.#checked(ISSUER, entry);
        if (this.issuers.some((one) => one.config.name === config.name)) throw new Error("its name is taken");
        // An unchanged issuer keeps its keys, since it may be down.
        const same = earlier.find((one) => JSON.stringify(one.config) === JSON.stringify(config));
        this.issuers = [...this.issuers, same ?? new Issuer(config, this.#logger)];
      });
  }

  #takeSubjects(file: string, byUser: Static<typeof SUBJECTS_FILE>): void {
    for (const [user, entries] of Object.entries(byUser))
      for (const [at, entry] of entries.entries())
        this.#orIgnore(`${file}: subject ${at + 1} of ${user}`, () => {
          const subject = this.#checked(SUBJECT, entry);
          const problem = subjectProblem(subject);
          if (problem !== undefined) throw new Error(problem);
          this.#subjects.getOrInsert(user, []).push(subject);
        });
  }

  #checked<Schema extends TSchema>(schema: Schema, value: unknown): Static<Schema> {
    if (this.#ajv.validate<Static<Schema>>(schema, value)) return value;
    throw new Error(this.#ajv.errorsText());
  }

  #orIgnore(what: string, take: () => void): void {
    try {
      take();
    } catch (error) {
      this.#logger.log("warn", `${what} admits nobody: ${RheaError.from(error).message}`);
    }
  }
}
