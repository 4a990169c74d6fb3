/** Authorizes callers whose credentials name no role. */
import { RheaError, whyRefused, type Caller, type ServerRules } from "@rhea/common";

/**
 * Returns the identity to serve the call under, an error to refuse it, or undefined for full access. Such a caller has
 * full access if the server has no role itself, or does not require one.
 *
 * @param own the server's identity
 * @param anonymous the identity given to unauthenticated peers, if any
 */
export function authorizeRoleless(
  { requiresRoles = false }: ServerRules,
  method: Parameters<typeof whyRefused>[0],
  own: Caller | undefined,
  anonymous?: Caller,
): Caller | RheaError | undefined {
  // The error is created late, because open calls are rechecked twice a second and stack traces are expensive.
  const why = anonymous === undefined ? lacksRole(method.path, own) : whyRefused(method, anonymous, own);
  if (why === undefined) return anonymous;
  return own !== undefined && requiresRoles ? new RheaError("PERMISSION_DENIED", why) : undefined;
}

function lacksRole(path: string, own: Caller | undefined): string {
  const uri = `rhea://${own?.clusterId ?? 0}/<role>/<name>`;
  return `${path}: the caller's certificate names no role: read its Secret again, or issue one with the URI ${uri}`;
}
