/** Renews the saved ID token. */
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { RheaError, retry } from "@rhea/common";
import { lockFolder } from "../sync/folder-lock.js";
import { byRefreshToken, withIssuer } from "./oidc.js";
import { readLogin, saveLogin } from "./saved-login.js";

/** One process at a time changes the login, because an issuer ends it if a refresh token is used twice. */
export function lockLogin(folder: string): Promise<Disposable> {
  return retry(async () => lockFolder(folder, join(folder, "login.lock")), {
    isRetryable: ({ code }) => code === "LOCKED",
    beforeRetry: () => sleep(100),
  });
}

/** A token that cannot be renewed is used until it expires. After that, it rejects with the reason. */
export async function renewLogin(folder: string, url: string): Promise<void> {
  using _lock = await lockLogin(folder);
  const saved = readLogin(folder);
  const ended = (why: string) => new RheaError("PERMISSION_DENIED", `${why}: run rheactl login ${url}`);
  if (saved?.url !== url) throw ended("you have logged out");
  if (Date.now() < saved.renewAtMs) return;
  const { refreshToken: earlier } = saved;
  try {
    if (earlier === undefined) throw new RheaError("PERMISSION_DENIED", "the issuer gave no refresh token");
    const {
      idToken,
      refreshToken = earlier,
      ...times
    } = await withIssuer(saved, (one) => byRefreshToken(one, earlier));
    await saveLogin(folder, { ...saved, ...times, refreshToken }, idToken);
  } catch (thrown) {
    const { code, message } = RheaError.from(thrown);
    if (Date.now() < saved.expiresAtMs) return;
    throw code === "PERMISSION_DENIED" ? ended(`your login has expired, and ${message}`) : thrown;
  }
}
