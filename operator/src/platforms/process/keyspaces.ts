import { KeyspaceState, type KeyspaceAdmin } from "@rhea/client";
import { RheaError } from "@rhea/common";
import { weightOf } from "@rhea/proto";
import { keyspaceNameOf, type RheaKeyspace } from "../../api/index.js";
import { keyspaceRestoreJob, problemOf } from "../../backup/index.js";
import { changedLimits, keyspaceSettings, changedTokenTtl } from "../keyspace-settings.js";
import type { LocalJobs } from "./backups/local-jobs.js";
import { rheactlCommand } from "./command-names.js";
import type { Layout } from "./layout.js";
import type { Platform } from "./platform.js";

/**
 * Marks a keyspace while it is being restored. It is stored as the keyspace's owner, by which a later operator
 * recognizes an interrupted restore as its own.
 */
const RESTORE_OWNER = "restoreFrom";
const KUBERNETES_FIELDS = [
  "secretName",
  "deletionPolicy",
  "passwordLogin",
  "clientCA",
  "clientNames",
  "revokeCertificatesBefore",
] as const;

/**
 * Applies the RheaKeyspace documents of a cluster file. It never deletes a keyspace, whatever `deletionPolicy` says: a
 * file that is half saved, or another file named by mistake, must not cost data.
 *
 * Documents are applied once per start and edit, not continuously, so a user can delete a keyspace and restore it under
 * its name.
 */
export class LocalKeyspaces {
  readonly #platform: Platform;
  readonly #layout: Layout;
  readonly #jobs: LocalJobs;
  readonly #onEvent: (line: string) => void;
  /** Documents not applied yet, each with the error of its last attempt. */
  #pending = new Map<RheaKeyspace, { code?: string; text: string } | undefined>();

  constructor(platform: Platform, layout: Layout, jobs: LocalJobs, onEvent: (line: string) => void) {
    this.#platform = platform;
    this.#layout = layout;
    this.#jobs = jobs;
    this.#onEvent = onEvent;
  }

  /** One line for each document that is not applied yet. The cluster is not reported Ready while there is one. */
  get problems(): readonly string[] {
    return [...this.#pending].map(
      ([document, error]) =>
        `keyspace ${keyspaceNameOf(document)}: ${error?.text ?? "waiting for a healthy cluster in mode Reconcile"}`,
    );
  }

  /** Takes the documents that the file has now, and reports those that it no longer has. */
  async accept(documents: readonly RheaKeyspace[]): Promise<void> {
    this.#pending = new Map(documents.map((document) => [document, undefined]));
    for (const document of documents) {
      const fields = KUBERNETES_FIELDS.filter((field) => document.spec[field] !== undefined);
      if (fields.length > 0)
        this.#onEvent(
          `keyspace ${keyspaceNameOf(document)}: fields that apply only on Kubernetes: ${fields.join(", ")}`,
        );
    }
    const { commands, root } = this.#layout;
    const names = documents.map(keyspaceNameOf);
    const before = this.#platform.state.keyspaces ?? [];
    const restoring = documents.filter(({ spec }) => spec.restoreFrom !== undefined).map(keyspaceNameOf);
    for (const name of before) if (!restoring.includes(name)) await this.#jobs.stop(`restore.${name}`);
    for (const name of before.filter((each) => !names.includes(each))) {
      const command = rheactlCommand(commands, "--data-dir", root, "keyspace", "delete", name);
      this.#onEvent(`keyspace ${name} is no longer in the file, and its data is kept. To delete it:\n  ${command}`);
    }
    if (names.join() !== before.join()) await this.#platform.update({ keyspaces: names });
  }

  /**
   * Applies one pending document, so that a long list does not delay the restart of a process. A document that fails
   * goes to the end of the queue. Returns whether one was applied: the loop then runs again at once, so a wait or a
   * failure must return false.
   */
  async applyNext(): Promise<boolean> {
    const [next] = this.#pending;
    if (next === undefined) return false;
    const [document, lastError] = next;
    this.#pending.delete(document);
    try {
      if (await this.#isRestoring(document)) {
        this.#pending.set(document, { text: "being restored" });
        return false;
      }
      const change = await apply(this.#platform.admin.keyspaces, document);
      if (change !== undefined) this.#onEvent(`keyspace ${keyspaceNameOf(document)}: ${change}`);
      return true;
    } catch (error) {
      const { code, message } = RheaError.from(error);
      if (lastError?.code !== code)
        this.#onEvent(`keyspace ${keyspaceNameOf(document)}: ${code}: ${message}; retrying`);
      this.#pending.set(document, { code, text: `${code}: ${message}` });
      return false;
    }
  }

  /** Runs the document's restore until the keyspace serves. Throws while the restore is failing. */
  async #isRestoring(document: RheaKeyspace): Promise<boolean> {
    if (document.spec.restoreFrom === undefined) return false;
    const name = keyspaceNameOf(document);
    const { keyspaces } = this.#platform.admin;
    const info = await keyspaces.describe(name);
    if (info?.state === KeyspaceState.KEYSPACE_SERVING) {
      await this.#jobs.stop(`restore.${name}`);
      if (info.owner === RESTORE_OWNER) await keyspaces.configure(info, { owner: "" });
      return false;
    }
    if (info?.state === KeyspaceState.KEYSPACE_LOADING && info.owner !== RESTORE_OWNER) return true;
    const job = keyspaceRestoreJob(document, this.#platform.state.accepted.spec, RESTORE_OWNER);
    const problem =
      typeof job === "string" ? job : problemOf(await this.#jobs.ensure(`restore.${name}`, job), "keyspace");
    if (problem !== undefined) throw new RheaError("UNAVAILABLE", `its restore has failed: ${problem}`);
    return true;
  }
}

/** Returns what it changed, if anything. */
async function apply(admin: KeyspaceAdmin, document: RheaKeyspace): Promise<string | undefined> {
  const name = keyspaceNameOf(document);
  const info = await admin.describe(name);
  const limits = { ...changedLimits(document.spec, info?.settings), ...changedTokenTtl(document.spec, info?.settings) };
  const settings = { ...keyspaceSettings(document.spec), ...limits, weight: weightOf(document.spec) };
  if (info === undefined) {
    await admin.create(name, { settings });
    return "created";
  }
  if (info.state === KeyspaceState.KEYSPACE_DELETING)
    throw new RheaError("UNAVAILABLE", "an earlier keyspace of this name is being deleted");
  if (info.state === KeyspaceState.KEYSPACE_LOADING)
    throw new RheaError("UNAVAILABLE", "its import or restore has not ended: finish that, or delete the keyspace");
  const differs = (key: keyof typeof settings) => key in settings && settings[key] !== info.settings?.[key];
  const isChanged = differs("quotaBytes") || differs("historyMs") || Object.keys(limits).length > 0;
  if (!isChanged && settings.weight === weightOf(info.settings)) return undefined;
  await admin.configure(info, settings);
  return "settings updated";
}
