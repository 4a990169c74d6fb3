/** What a scenario gets. Each runs for all clients at once, with a prefix and a proxy for each. */
import type { RheaClient } from "@rhea/client";
import { until } from "../harness/process.js";
import { WAIT_MS, type Driver } from "./driver.js";
import type { FaultyProxy } from "./faulty-proxy.js";

export interface Scene {
  /** The client under test, connected to `proxy`. */
  readonly client: Driver;
  readonly proxy: FaultyProxy;
  /** Starts another client of the same kind. */
  readonly connect: (urls: readonly string[], credentialsDir?: string, variables?: NodeJS.ProcessEnv) => Driver;
  readonly gatewayUrl: string;
  /** The Node client, as a witness. */
  readonly kv: RheaClient;
  readonly prefix: string;
  /** A key under the prefix. */
  readonly key: string;
  readonly folder: string;
}

export type Scenarios = Readonly<Record<string, (scene: Scene) => Promise<void>>>;

export const eventually = <T>(what: string, ask: () => T | false | undefined | Promise<T | false | undefined>) =>
  until<T>(what, async () => ask(), WAIT_MS);

/** A TTL that outlasts any test. */
export const LONG_MS = 3_600_000;
