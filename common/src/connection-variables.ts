/** The variables that choose a cluster and credentials, which the Go and Python clients read by the same rules. */
import { RheaError } from "./errors.js";

type Variables = Readonly<Record<string, string | undefined>>;

const GATEWAY_URL = /^https?:\/\/\S+$/;
const HOST_PORT = /^(?:[\w.-]+|\[[\da-f:.]+\]):\d{1,5}$/i;

function read(env: Variables, name: string): string | undefined {
  if (env[name]?.trim() === "") throw new RheaError("INVALID_CONFIG", `${name} is empty: give it a value, or unset it`);
  return env[name];
}

/** The folder with the files of a user's Secret. Throws INVALID_CONFIG if the variable is empty. */
export const credentialsDirOf = (env: Variables): string | undefined => read(env, "RHEA_CREDENTIALS_DIR");

/**
 * The members of PD in RHEA_ENDPOINTS, whose other entries are gateways. Throws INVALID_CONFIG if it names none,
 * because the addresses that it was meant to replace may be those of another cluster.
 */
export function pdEndpointsOf(env: Variables): string[] | undefined {
  const entries = read(env, "RHEA_ENDPOINTS")?.split(",");
  if (entries?.some((entry) => entry.includes("@")))
    throw new RheaError("INVALID_CONFIG", "RHEA_ENDPOINTS: an endpoint must not have a user name or password");
  const pd = entries?.map((entry) => entry.trim()).filter((entry) => !GATEWAY_URL.test(entry));
  const wrong = pd?.find((entry) => !HOST_PORT.test(entry));
  if (wrong !== undefined) {
    const message = `RHEA_ENDPOINTS: ${JSON.stringify(wrong)} is neither a gateway's URL nor PD's host:port`;
    throw new RheaError("INVALID_CONFIG", message);
  }
  if (pd?.length !== 0) return pd;
  throw new RheaError(
    "INVALID_CONFIG",
    "RHEA_ENDPOINTS has only gateways, but this program needs PD: add its host:port",
  );
}

/** What the variables say of a login by token: the first gateway, the user and the file. Throws INVALID_CONFIG. */
export function tokenLoginOf(env: Variables): Readonly<Record<"url" | "user" | "tokenFile", string | undefined>> {
  const entries = env["RHEA_ENDPOINTS"]?.split(",").map((entry) => entry.trim());
  const url = entries?.find((entry) => GATEWAY_URL.test(entry));
  return { url, user: read(env, "RHEA_USER"), tokenFile: read(env, "RHEA_TOKEN_FILE") };
}
