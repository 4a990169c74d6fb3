/** Reads and watches the ConfigMaps of the default namespace. Lists and watches are compared on those named `c-N`. */
import assert from "node:assert/strict";
import { createInterface } from "node:readline";
import { setTimeout as sleep } from "node:timers/promises";
import type { Apiserver } from "./server.js";

export const CONFIG_MAPS = "/api/v1/namespaces/default/configmaps";
const PADDING = "x".repeat(500);

export interface ConfigMap {
  readonly metadata: { readonly name: string; readonly resourceVersion?: string | undefined };
  readonly data: { readonly value: string; readonly padding: string };
}

export interface ConfigMapList {
  readonly metadata: { readonly resourceVersion: string; readonly continue?: string };
  readonly items: readonly ConfigMap[];
}

export interface WatchEvent {
  readonly type: "ADDED" | "MODIFIED" | "DELETED" | "BOOKMARK" | "ERROR";
  readonly object: ConfigMap;
}

const isCompared = ({ metadata }: ConfigMap) => metadata.name.startsWith("c-");

export function configMap(name: string, value: string, resourceVersion?: string): ConfigMap {
  return { metadata: { name, resourceVersion }, data: { value, padding: PADDING } };
}

export async function get(server: Apiserver, name: string): Promise<ConfigMap> {
  return (await server.expect(200, "GET", `${CONFIG_MAPS}/${name}`)) as ConfigMap;
}

/** Lists in pages of 100. Each item is `NAME=VALUE`. `query` applies to the first page. */
export async function list(server: Apiserver, query = ""): Promise<{ items: string[]; version: string }> {
  const page = (await server.expect(200, "GET", `${CONFIG_MAPS}?limit=100${query}`)) as ConfigMapList;
  const items = page.items.filter(isCompared).map(({ metadata, data }) => `${metadata.name}=${data.value}`);
  if (!page.metadata.continue) return { items, version: page.metadata.resourceVersion };
  const rest = await list(server, `&continue=${encodeURIComponent(page.metadata.continue)}`);
  return { items: [...items, ...rest.items], version: rest.version };
}

/**
 * Returns an array that grows with each event after `version`. A failed watch is an unhandled rejection, which ends the
 * run, unless `signal` has ended the watch.
 */
export function watch(server: Apiserver, version: string, signal?: AbortSignal): WatchEvent[] {
  const events: WatchEvent[] = [];
  const path = `${CONFIG_MAPS}?watch=1&allowWatchBookmarks=true&resourceVersion=${version}`;
  void server
    .open("GET", path, undefined, signal)
    .then(async (response) => {
      assert.equal(response.statusCode, 200);
      for await (const line of createInterface(response)) {
        const event = JSON.parse(line) as WatchEvent;
        assert.notEqual(event.type, "ERROR", line);
        if (event.type !== "BOOKMARK") events.push(event);
      }
    })
    .catch((error: unknown) => {
      if (signal?.aborted !== true) throw error;
    });
  return events;
}

/** Compares two lists, ignoring their order. `expected` has no duplicates. */
export function assertSameItems(actual: readonly string[], expected: readonly string[]): void {
  const examples = (items: readonly string[], except: ReadonlySet<string>) =>
    items
      .filter((item) => !except.has(item))
      .slice(0, 3)
      .join();
  const missing = examples(expected, new Set(actual));
  const unexpected = examples(actual, new Set(expected));
  assert.ok(
    missing === "" && unexpected === "" && actual.length === expected.length,
    `${actual.length} items instead of ${expected.length}; missing: ${missing}; unexpected: ${unexpected}`,
  );
}

/**
 * Checks that a watch delivers each write once, in order of resource versions. Waits up to 10 s for the last events.
 */
export async function assertDelivered(events: readonly WatchEvent[], writes: readonly WatchEvent[]): Promise<void> {
  // The response to a delete does not tell its version.
  const format = ({ type, object: { metadata, data } }: WatchEvent) =>
    [type, metadata.name, ...(type === "DELETED" ? [] : [metadata.resourceVersion, data.value])].join(" ");
  const compared = () => events.filter(({ object }) => isCompared(object));
  for (let i = 0; i < 100 && compared().length < writes.length; i++) await sleep(100);
  let previous = 0;
  for (const { type, object } of events) {
    const version = Number(object.metadata.resourceVersion);
    assert.ok(version > previous, `out of order: ${type} ${object.metadata.name} at ${version}, after ${previous}`);
    previous = version;
  }
  assertSameItems(compared().map(format), writes.map(format));
}
