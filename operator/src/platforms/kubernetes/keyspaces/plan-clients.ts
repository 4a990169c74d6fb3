/** Plans which etcd clients a RheaKeyspace's keyspace admits, and their request limits. Pure. */
import { isDeepStrictEqual } from "node:util";
import type { KeyspaceChange, KeyspaceInfo } from "@rhea/client";
import { clientSettingsOf } from "@rhea/proto";
import type { RheaKeyspaceSpec } from "../../../api/index.js";
import { readClientCas } from "../../../certificates/index.js";
import { defined } from "../../../defined.js";
import { changedLimits } from "../../keyspace-settings.js";
import { nullMessage, nullsWithin } from "../null-fields.js";
import { readiness, type ObservedKeyspace, type Readiness } from "./observed.js";
import { wantedCas } from "./plan-secrets.js";

const hasNullNames = ({ object }: ObservedKeyspace): boolean => nullsWithin(object, "clientNames").length > 0;
const sorted = (cas: readonly Uint8Array[] = []) => cas.map((der) => Buffer.from(der).toString("base64")).sort();

/**
 * The settings that differ. CAs and client names change in one step, so that a new CA never applies with the old names.
 */
export function clientChanges(observed: ObservedKeyspace, info: KeyspaceInfo): KeyspaceChange {
  const { spec } = observed.object;
  const live = clientSettingsOf(info.settings);
  // Without names, every certificate of the CA is admitted while auth is on.
  const { passwordLogin = false, clientNames = hasNullNames(observed) ? live.clientNames : [] } = spec;
  const given = readClientCas(spec.clientCA);
  // The issuer Secret's CAs, plus spec.clientCA if valid. If that Secret is unreadable or foreign, the live CAs stay.
  const certificates = wantedCas(observed)?.concat(typeof given === "string" ? [] : given);
  const keepsCas =
    certificates === undefined ||
    isDeepStrictEqual(sorted(certificates), sorted(info.settings?.clientCas?.certificates));
  return defined({
    ...changedLimits(spec, info.settings),
    clientCas: keepsCas ? undefined : { certificates },
    clientNames: isDeepStrictEqual(clientNames, live.clientNames) ? undefined : { names: clientNames },
    passwordLogin: passwordLogin === live.passwordLogin ? undefined : passwordLogin,
  });
}

export function checkClientNames(observed: ObservedKeyspace): Readiness | undefined {
  if (!hasNullNames(observed)) return undefined;
  return readiness("NullField", nullMessage([["clientNames"]], "the keyspace keeps the names that it has"));
}

export function checkClientCa({ clientCA }: RheaKeyspaceSpec): Readiness | undefined {
  const given = readClientCas(clientCA);
  return typeof given === "string" ? readiness("ClientCaInvalid", `spec.clientCA ${given}`) : undefined;
}
