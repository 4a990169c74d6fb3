/** Where the tests find the Python programs of requirements.txt. */
import { existsSync } from "node:fs";
import { fileURLToPath } from "node:url";

/** Debian's, because an unprivileged user must be able to run it. */
export const PYTHON = "/usr/bin/python3";
export const PACKAGES = fileURLToPath(new URL("../../.cache/etcd-clients", import.meta.url));
export const hasPackages = existsSync(PACKAGES);
