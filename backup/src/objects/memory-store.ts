import { checkObjectName, compareObjectNames } from "./object-name.js";
import type { ObjectStore } from "./object-store.js";

/** An empty store for tests and the simulator. */
export function memoryObjectStore(): ObjectStore {
  const objects = new Map<string, Buffer>();
  return {
    location: "memory",
    async put(name, body) {
      checkObjectName(name);
      objects.set(name, Buffer.from(body));
    },
    async get(name) {
      checkObjectName(name);
      const body = objects.get(name);
      return body && Buffer.from(body);
    },
    async *list(prefix) {
      yield* [...objects]
        .filter(([name]) => name.startsWith(prefix))
        .map(([name, body]) => ({ name, bytes: body.length }))
        .sort((a, b) => compareObjectNames(a.name, b.name));
    },
    async delete(name) {
      checkObjectName(name);
      objects.delete(name);
    },
  };
}
