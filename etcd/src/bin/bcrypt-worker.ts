/** A worker thread that answers each `[password, salt]` with its bcrypt hash. */
import { parentPort } from "node:worker_threads";
import { hashSync } from "bcryptjs";

parentPort?.on("message", ([password, salt]: [string, string]) => parentPort?.postMessage(hashSync(password, salt)));
