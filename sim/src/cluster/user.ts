/** Simulated users: they edit and revert specs, tamper with the operator's objects, and send admin requests to PD. */
import type { RheaClusterSpec } from "@rhea/operator";
import { RESOURCES } from "@rhea/operator/kube";
import { FLOATING_CLASS, LOCAL_CLASS } from "../kubernetes/nodes/volumes.js";
import { drawKey } from "../world/clients.js";
import type { Fault } from "./faults.js";
import { IMAGES, keyOf, KUBECTL } from "./names.js";
import { TICK_MS } from "./programs.js";
import type { World } from "./world.js";

const MAX_REGIONS = 8;

/** Draws the spec that the simulation begins with. `fiveRatio`: chance that its regions survive the loss of two stores at once. */
export function drawSpec({ random }: World, fiveRatio: number, learners: number): RheaClusterSpec {
  const className = random.chance(0.5) ? LOCAL_CLASS : FLOATING_CLASS;
  const regionReplicas = random.chance(fiveRatio) ? 5 : 3;
  return {
    image: IMAGES.first,
    pd: { replicas: random.chance(0.75) ? 3 : 1, storage: { size: "1Gi", className } },
    stores: {
      replicas: regionReplicas + learners + (random.chance(0.6) ? 0 : 1),
      storage: { size: "10Gi", className },
      ...(random.chance(0.2) ? { logStorage: { size: "2Gi", className } } : {}),
    },
    // Only users merge: a cluster that has settled must stay idle.
    regions: { replicas: regionReplicas, merge: { limit: 0 }, ...(learners === 0 ? {} : { learners }) },
    failover: {
      deadAfterSeconds: random.between(20, 60),
      maxReplacements: 1 + random.int(regionReplicas === 5 ? 1 : 3),
    },
    config: { raft: { tickMs: TICK_MS } },
    tls: { enabled: false },
    ...(random.chance(0.5) ? {} : { deletionPolicy: random.chance(0.5) ? "Retain" : "Delete" }),
  };
}

/** Edits the spec; a field that becomes undefined is left out. */
function edit(change: (spec: RheaClusterSpec, world: World) => object | undefined): Fault {
  return (world) => {
    const changed = change(world.spec, world);
    if (changed === undefined) return undefined;
    world.spec = JSON.parse(JSON.stringify({ ...world.spec, ...changed })) as RheaClusterSpec;
    return JSON.stringify(changed, (_, value: unknown) => value ?? null);
  };
}

/** PD may be away, or refuse: that is not a violation. */
function ask(call: Promise<unknown>): void {
  call.catch(() => undefined);
}

/** Asks PD to split a region at some key of the workload. */
export function split({ groundTruth, random, admin }: World): string | undefined {
  const splitKey = drawKey(random);
  const regions = [...groundTruth.look().regions.values()];
  const region = regions.find(({ start, end }) => start < splitKey && (end === "" || splitKey < end));
  if (region === undefined || regions.length >= MAX_REGIONS) return undefined;
  ask(admin.addOperation({ kind: "split", regionId: region.regionId, splitKey }));
  return splitKey;
}

export const leastStores = ({ regions }: RheaClusterSpec): number =>
  (regions?.replicas ?? 3) + (regions?.learners ?? 0);

/** By name; a report counts them. `first`: the spec that the simulation began with. */
export function userActs(first: RheaClusterSpec): Readonly<Record<string, Fault>> {
  return {
    scale: edit((spec, { random }) =>
      spec.stores.autoscale ? undefined : { stores: { ...spec.stores, replicas: leastStores(spec) + random.int(4) } },
    ),
    // Not while a member's data are lost: the operator cannot know at once that the rest is needed.
    scalePd: edit((spec, { random, doomed, groundTruth }) =>
      groundTruth.members.some(({ name }) => doomed.has(name))
        ? undefined
        : { pd: { ...spec.pd, replicas: random.pick([1, 3, 5]) } },
    ),
    upgrade: edit(() => ({ image: IMAGES.next })),
    badImage: edit((_, { random }) => ({ image: random.pick([IMAGES.missing, IMAGES.broken]) })),
    revert: edit(() => ({ suspend: undefined, mode: undefined, ...first })),
    autoscale: edit((spec, { random }) => {
      const autoscale = {
        minReplicas: leastStores(spec),
        maxReplicas: leastStores(spec) + 2,
        targetRegionsPerStore: 1 + random.int(4),
        scaleInDelaySeconds: 30,
        cooldownSeconds: 10,
      };
      return { stores: { ...spec.stores, autoscale: spec.stores.autoscale ? undefined : autoscale } };
    }),
    suspend: edit(({ suspend }, { random }) => ({
      suspend: suspend !== true && random.chance(0.4) ? true : undefined,
    })),
    mode: edit(({ mode }, { random }) => ({ mode: mode ? undefined : random.pick(["Plan", "Paused"]) })),
    ...HANDS_ON,
  };
}

const HANDS_ON: Readonly<Record<string, Fault>> = {
  split,
  merge: (world) => {
    const regions = [...world.groundTruth.look().regions.keys()];
    const regionId = regions.length > 1 ? world.any(regions) : undefined;
    if (regionId !== undefined) ask(world.admin.merge(regionId));
    return regionId?.toString();
  },
  storeMarked: (world) => {
    const { server, random } = world;
    const name = world.any(server.list(RESOURCES.rheaStores))?.metadata?.name;
    if (name === undefined) return undefined;
    const field = random.pick(["drain", "removeFirst"]);
    const mark = (value: boolean | null): void =>
      server.amend(RESOURCES.rheaStores, keyOf(name), KUBECTL.manager, () => ({ spec: { [field]: value } }));
    mark(true);
    world.lasts(5_000, 300_000, () => mark(null));
    return `${field} of ${name}`;
  },
  recordDeleted: (world) => {
    const name = world.any(world.server.list(RESOURCES.rheaStores))?.metadata?.name;
    world.server.delete(RESOURCES.rheaStores, keyOf(name), KUBECTL);
    return name;
  },
  serviceSpoiled: (world) => {
    const { server, random } = world;
    const name = world.any(server.list(RESOURCES.services))?.metadata?.name;
    const spec = { publishNotReadyAddresses: false, selector: { foreign: "yes" } };
    if (name === undefined || random.chance(0.5)) server.delete(RESOURCES.services, keyOf(name), KUBECTL);
    else server.patch(RESOURCES.services, keyOf(name), { spec }, KUBECTL);
    return name;
  },
  pdLeaderMoved: (world) => {
    const name = world.any(world.groundTruth.members)?.name;
    if (name !== undefined) ask(world.admin.transferPdLeader(name));
    return name;
  },
  userDrain: (world) => {
    const { groundTruth, admin, queue } = world;
    const store = world.any(groundTruth.stores.filter(({ lifecycle }) => lifecycle === "up"));
    if (store === undefined) return undefined;
    ask(admin.drainStore(store.storeId));
    const cancel = (): void => {
      const now = groundTruth.look().stores.find(({ storeId }) => storeId === store.storeId);
      if (now === undefined) return;
      if (now.lifecycle === "draining" && now.drainOrigin === "user") ask(admin.cancelDrain(store.storeId));
      queue.plan(5_000, cancel);
    };
    world.lasts(1_000, 60_000, cancel);
    return store.name;
  },
};

/** What docs/operating/recovery.md asks of an administrator: `rheactl end-wait` on a store that waits only for stores that are gone. Nobody else may decide that. */
export function endWaits(world: World): void {
  const stores = [...world.groundTruth.serving].flatMap(({ store }) => store ?? []);
  for (const { storeId, registered, engine } of stores) {
    const missing = engine.host.waitingGroups().flatMap((group) => group.stores);
    if (missing.length === 0 || stores.some((other) => missing.includes(other.storeId))) continue;
    world.count("endWait");
    world.tell(`-- end-wait: store ${storeId}`);
    world.admin
      .endStoreWait(registered.address ?? "", storeId)
      .catch((error: unknown) => world.violation(String(error)));
  }
}
