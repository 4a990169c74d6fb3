/** Where the tests find the Python programs of requirements.txt. */
import { existsSync } from "node:fs";

/** The distribution's, because an unprivileged user must be able to run it. */
export const PYTHON = "/usr/bin/python3";
/** `.ci/env` sets the variable. */
export const PACKAGES = process.env["ETCD_CLIENTS_PYTHONPATH"] ?? "";
export const hasPackages = existsSync(PACKAGES);
