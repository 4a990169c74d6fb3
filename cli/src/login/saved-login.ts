/** What `rheactl login` keeps: `login.json`, and the ID token in `token`, which other clients can read too. */
import { existsSync } from "node:fs";
import { mkdir, rm } from "node:fs/promises";
import { join } from "node:path";
import { RheaError } from "@rhea/common";
import { readTextFile } from "@rhea/common/env-node";
import { withOutputFile } from "../import-export/output-file.js";

type Variables = Readonly<Record<string, string | undefined>>;

export interface SavedLogin {
  /** The gateway, which alone gets the token. */
  readonly url: string;
  readonly user: string;
  readonly caFile?: string | undefined;
  readonly issuer: string;
  readonly clientId: string;
  readonly refreshToken?: string | undefined;
  /** The Unix time from which the token is to be renewed. */
  readonly renewAtMs: number;
  readonly expiresAtMs: number;
}

/** Undefined without a home directory. */
export function loginFolder({ XDG_CONFIG_HOME = "", HOME = "" }: Variables): string | undefined {
  if (XDG_CONFIG_HOME !== "") return join(XDG_CONFIG_HOME, "rhea");
  return HOME === "" ? undefined : join(HOME, ".config", "rhea");
}

export const tokenFileIn = (folder: string): string => join(folder, "token");

/** Throws INVALID_CONFIG for a damaged file. */
export function readLogin(folder: string): SavedLogin | undefined {
  const file = join(folder, "login.json");
  if (!existsSync(file)) return undefined;
  try {
    const login = JSON.parse(readTextFile(file)) as SavedLogin;
    if (URL.canParse(login.url) && URL.canParse(login.issuer)) return login;
    throw new Error("it names no gateway and issuer");
  } catch (cause) {
    throw new RheaError("INVALID_CONFIG", `${file}: ${RheaError.from(cause).message}: run rheactl login`, { cause });
  }
}

export async function saveLogin(folder: string, login: SavedLogin, token: string): Promise<void> {
  await mkdir(folder, { recursive: true, mode: 0o700 });
  await withOutputFile(tokenFileIn(folder), (append) => append(token));
  await withOutputFile(join(folder, "login.json"), (append) => append(JSON.stringify(login, null, 2)));
}

export async function removeLogin(folder: string): Promise<void> {
  for (const file of [join(folder, "login.json"), tokenFileIn(folder)]) await rm(file, { force: true });
}
