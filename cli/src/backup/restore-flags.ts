/** Turns the flags of `restore` into a request. */
import type { BootstrapRequest, RestoreRequest, RestoreScope } from "@rhea/backup";
import { RheaError, toLatin1 } from "@rhea/common";
import { LIMITS, keyspaceNameProblem } from "@rhea/proto";
import { decodeBase64 } from "../base64.js";
import { numberWithin, optionalNumber } from "../commands/context.js";
import type { RepositoryFlags } from "./repository-flags.js";

export interface RestoreFlags extends RepositoryFlags {
  readonly from?: string;
  readonly abort?: boolean;
  readonly bootstrap?: BootstrapRequest["mode"];
  readonly supersedeCluster?: string;
  readonly at?: string;
  readonly id?: string;
  readonly sourceCluster?: string;
  readonly key?: string;
  readonly base64?: boolean;
  readonly prefix?: string;
  readonly all?: boolean;
  readonly wholeCluster?: boolean;
  readonly toPrefix?: string;
  readonly stripPrefix?: boolean;
  readonly keyspace?: string;
  readonly as?: string;
  readonly owner?: string;
  readonly replace?: boolean;
  readonly ifAbsent?: boolean;
  readonly allowAuthOff?: boolean;
  readonly dryRun?: boolean;
  readonly yes?: boolean;
  readonly skipIfRestored?: boolean;
  readonly revisionMargin?: string;
  readonly sequenceMargin?: string;
  readonly resultFile?: string;
  readonly scratchDir?: string;
}

/** Leaves room for several restores below 2^52, the highest revision. */
const MAX_MARGIN = 1e15;

export function marginsOf(
  flags: Pick<RestoreFlags, "revisionMargin" | "sequenceMargin">,
): Pick<RestoreRequest, "revisionMargin" | "sequenceMargin"> {
  const margin = (text: string | undefined, flag: string): number | undefined =>
    text === undefined ? undefined : numberWithin(text, flag, 0, MAX_MARGIN);
  return {
    revisionMargin: margin(flags.revisionMargin, "--revision-margin"),
    sequenceMargin: margin(flags.sequenceMargin, "--sequence-margin"),
  };
}

function refuse(message: string): never {
  throw new RheaError("INVALID_ARGUMENT", message);
}

/** flag-rules.ts refuses the other empty flags. */
function refuseEmptyValues({ prefix, toPrefix }: RestoreFlags): void {
  if (prefix === "") refuse("--prefix is empty: give a prefix, or use --all for all native keys");
  if (toPrefix === "")
    refuse("--to-prefix is empty: give a prefix, or use --strip-prefix to restore the keys without one");
}

function keyOf(text: string, isBase64: boolean): string {
  const key = isBase64 ? decodeBase64(text, "--key") : Buffer.from(text);
  if (key.length > 0 && key.length <= LIMITS.keyBytes) return toLatin1(key);
  return refuse(`--key has ${key.length} bytes, and 1 to ${LIMITS.keyBytes} are allowed`);
}

function scopeOf(flags: RestoreFlags): RestoreScope {
  const { key, base64 = false, keyspace, as, owner, ifAbsent, skipIfRestored } = flags;
  if (key !== undefined) return { kind: "key", key: keyOf(key, base64) };
  if (base64) refuse("--base64 needs --key");
  if (flags.prefix === undefined && flags.stripPrefix === true) refuse("--strip-prefix needs --prefix");
  const prefix = flags.all === true ? "" : flags.prefix;
  const toPrefix = flags.stripPrefix === true ? "" : flags.toPrefix;
  if (prefix === undefined && toPrefix !== undefined) refuse("--to-prefix needs --prefix or --all");
  if (prefix === undefined && ifAbsent === true) refuse("--if-absent needs --key, --prefix or --all");
  if (keyspace === undefined && (as ?? owner) !== undefined) refuse("--as and --owner need --keyspace");
  if (prefix !== undefined)
    return { kind: "prefix", from: toLatin1(Buffer.from(prefix)), to: toLatin1(Buffer.from(toPrefix ?? prefix)) };
  if (keyspace === undefined) return { kind: "cluster" };
  if (skipIfRestored === true && owner === undefined)
    refuse("--skip-if-restored needs --owner to recognise the keyspace");
  const problem = keyspaceNameProblem(keyspace) ?? keyspaceNameProblem(as ?? keyspace);
  return problem === undefined ? { kind: "keyspace", from: keyspace, to: as ?? keyspace, owner } : refuse(problem);
}

/** Undefined without `--bootstrap`. Throws INVALID_ARGUMENT. */
export function bootstrapOf(flags: RestoreFlags): Omit<BootstrapRequest, "selector"> | undefined {
  const { bootstrap: mode, supersedeCluster, at, id, sourceCluster, revisionMargin, sequenceMargin } = flags;
  if (mode === undefined && supersedeCluster !== undefined) refuse("--supersede-cluster needs --bootstrap");
  if (mode === "empty" && (at ?? id ?? sourceCluster ?? revisionMargin ?? sequenceMargin) !== undefined)
    refuse("--bootstrap=empty restores nothing, so it takes no point, source cluster or margin");
  return mode && { mode, supersedeClusterId: optionalNumber(supersedeCluster, "--supersede-cluster") };
}

/** Leaves out `--at`, which is checked against the repository. Throws INVALID_ARGUMENT. */
export function requestOf(flags: RestoreFlags): RestoreRequest {
  refuseEmptyValues(flags);
  // Whoever names one key means to overwrite it.
  const replaces = flags.replace === true || flags.key !== undefined;
  const scope = scopeOf(flags);
  return {
    selector: { id: flags.id, clusterId: optionalNumber(flags.sourceCluster, "--source-cluster") },
    scope,
    isScopeImplied: scope.kind === "cluster" && flags.wholeCluster !== true,
    onConflict: flags.ifAbsent === true ? "if-absent" : replaces ? "replace" : "refuse",
    allowAuthOff: flags.allowAuthOff,
    ...marginsOf(flags),
  };
}
