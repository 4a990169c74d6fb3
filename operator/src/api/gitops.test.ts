import assert from "node:assert/strict";
import { readFileSync, readdirSync } from "node:fs";
import { createRequire } from "node:module";
import { Environment } from "@marcbachmann/cel-js";
import { parse, parseAllDocuments } from "yaml";
import { RHEA_CLUSTER_SCHEMA, RHEA_STORE_SCHEMA } from "@rhea/resources";
import { parseManifests } from "./cluster-file.js";

const GITOPS = new URL("../../../examples/gitops/", import.meta.url);
const read = (name: string) => readFileSync(new URL(name, GITOPS), "utf8");

/** What is used of fengari, a Lua interpreter without types of its own. A state and a string of Lua are opaque here. */
interface Fengari {
  readonly lua: {
    lua_newtable(state: unknown): void;
    lua_pop(state: unknown, count: number): void;
    lua_pushboolean(state: unknown, value: boolean): void;
    lua_pushnumber(state: unknown, value: number): void;
    lua_pushstring(state: unknown, value: unknown): void;
    lua_seti(state: unknown, index: number, key: number): void;
    lua_setfield(state: unknown, index: number, key: unknown): void;
    lua_setglobal(state: unknown, key: unknown): void;
    lua_getfield(state: unknown, index: number, key: unknown): void;
    lua_tojsstring(state: unknown, index: number): string;
  };
  readonly lauxlib: { luaL_newstate(): unknown; luaL_dostring(state: unknown, code: unknown): boolean | number };
  readonly lualib: { luaL_openlibs(state: unknown): void };
  readonly to_luastring: (text: string) => unknown;
}

const { lua, lauxlib, lualib, to_luastring: luaString } = createRequire(import.meta.url)("fengari") as Fengari;

function push(state: unknown, value: unknown): void {
  switch (typeof value) {
    case "string":
      lua.lua_pushstring(state, luaString(value));
      return;
    case "number":
      lua.lua_pushnumber(state, value);
      return;
    case "boolean":
      lua.lua_pushboolean(state, value);
      return;
    default:
      lua.lua_newtable(state);
      for (const [key, child] of Object.entries(value as object)) {
        push(state, child);
        if (Array.isArray(value)) lua.lua_seti(state, -2, Number(key) + 1);
        else lua.lua_setfield(state, -2, luaString(key));
      }
  }
}

/** Runs a health script as Argo CD does: the object is the global `obj`, the answer a table. */
function health(kind: string, object: unknown): string {
  const { data } = parse(read("argocd/argocd-cm.yaml")) as { readonly data: Readonly<Record<string, string>> };
  const script = data[`resource.customizations.health.rheakv.io_${kind}`];
  assert.ok(script);
  const state = lauxlib.luaL_newstate();
  lualib.luaL_openlibs(state);
  push(state, object);
  lua.lua_setglobal(state, luaString("obj"));
  const failed = lauxlib.luaL_dostring(state, luaString(script));
  if (failed !== false && failed !== 0) throw new Error(lua.lua_tojsstring(state, -1));
  const field = (name: string) => {
    lua.lua_getfield(state, -1, luaString(name));
    const text = lua.lua_tojsstring(state, -1);
    lua.lua_pop(state, 1);
    return text;
  };
  return `${field("status")}: ${field("message")}`;
}

type Statuses = Readonly<Record<string, "True" | "False" | "Unknown">>;

function cluster(spec: object, conditions: Statuses | undefined, observedGeneration = 2): unknown {
  return {
    metadata: { name: "demo", generation: 2 },
    spec: { stores: { replicas: 3 }, ...spec },
    status: {
      observedGeneration,
      ...(conditions === undefined
        ? {}
        : {
            conditions: Object.entries(conditions).map(([type, status]) => ({ type, status, message: `the ${type}` })),
          }),
    },
  };
}

const SETTLING: Statuses = { Ready: "False", Stalled: "False", QuorumHealthy: "True", Blocked: "False" };

describe("health of a RheaCluster in Argo CD", () => {
  const rows: readonly (readonly [what: string, object: unknown, expected: string])[] = [
    ["not looked at", { metadata: { generation: 1 }, spec: {} }, "Progressing: the operator has not looked"],
    ["new, with the default status", cluster({}, undefined, -1), "Progressing: the operator has not looked"],
    ["changed since", cluster({}, { ...SETTLING, Ready: "True" }, 1), "Progressing: the operator has not looked"],
    ["ready", cluster({}, { ...SETTLING, Ready: "True" }), "Healthy: the Ready"],
    ["ready and paused", cluster({ mode: "Paused" }, { ...SETTLING, Ready: "True" }), "Healthy: the Ready"],
    ["on its way", cluster({}, SETTLING), "Progressing: the Ready"],
    ["held up for now", cluster({}, { ...SETTLING, Blocked: "True" }), "Progressing: the Blocked"],
    ["stalled", cluster({}, { ...SETTLING, Blocked: "True", Stalled: "True" }), "Degraded: the Stalled"],
    ["without a quorum", cluster({}, { ...SETTLING, QuorumHealthy: "False" }), "Degraded: the QuorumHealthy"],
    ["not known yet", cluster({}, { ...SETTLING, QuorumHealthy: "Unknown" }), "Progressing: the Ready"],
    ["suspended", cluster({ suspend: true }, { ...SETTLING, QuorumHealthy: "Unknown" }), "Suspended: suspended"],
    ["awake again", cluster({ suspend: false }, SETTLING), "Progressing: the Ready"],
    ["in mode Plan", cluster({ mode: "Plan" }, SETTLING), "Suspended: mode Plan: the Ready"],
    ["in mode Reconcile", cluster({ mode: "Reconcile" }, SETTLING), "Progressing: the Ready"],
  ];
  for (const [what, object, expected] of rows) {
    it(`${what}: ${expected}`, () => {
      assert.ok(health("RheaCluster", object).startsWith(expected), health("RheaCluster", object));
    });
  }

  it("reads conditions that the CRD describes", () => {
    const text = JSON.stringify(RHEA_CLUSTER_SCHEMA);
    for (const type of Object.keys(SETTLING)) assert.ok(text.includes(type), type);
  });
});

describe("health of a RheaStore in Argo CD", () => {
  const expected: Readonly<Record<string, string>> = {
    Pending: "Progressing",
    Starting: "Progressing",
    Up: "Healthy",
    Silent: "Progressing",
    Down: "Degraded",
    Dead: "Degraded",
    Draining: "Progressing",
    Removed: "Progressing",
  };

  it("is there for every state of the CRD", () => {
    assert.ok(JSON.stringify(RHEA_STORE_SCHEMA).includes(JSON.stringify(Object.keys(expected))));
  });

  for (const [state, status] of Object.entries(expected)) {
    it(`${state} is ${status}`, () => {
      const object = { spec: {}, status: { state, ready: state === "Up", message: "why" } };
      assert.equal(health("RheaStore", object), `${status}: ${state}: why`);
    });
  }

  it("a store that the operator has not looked at is Progressing", () => {
    assert.match(health("RheaStore", { spec: {} }), /^Progressing: /);
  });
});

type FluxCheck = Readonly<Record<"kind" | "inProgress" | "failed" | "current", string>>;

/** Evaluates the expressions in Flux's order, with the object's top-level fields as variables. */
function fluxHealth(kind: string, object: unknown): string {
  const check = parseAllDocuments(read("flux/rhea.yaml"))
    .flatMap(
      (document) => (document.toJS() as { spec: { healthCheckExprs?: FluxCheck[] } }).spec.healthCheckExprs ?? [],
    )
    .find((each) => each.kind === kind);
  assert.ok(check, kind);
  const cel = new Environment({ unlistedVariablesAreDyn: true });
  const results = ["inProgress", "failed", "current"] as const;
  return (
    results.find((result) => cel.evaluate(check[result], object as Record<string, unknown>) === true) ?? "inProgress"
  );
}

describe("health in Argo CD, and for a RheaCluster in Flux", () => {
  const object = (ready: string, stalled: string, reason: string, observedGeneration = 2) => ({
    metadata: { generation: 2 },
    spec: { suspend: reason === "Suspended" },
    status: {
      observedGeneration,
      conditions: [
        { type: "Ready", status: ready, reason, message: reason },
        { type: "Stalled", status: stalled, reason, message: reason },
      ],
    },
  });
  const store = (state: string, ready?: true) => ({ status: { state, ...(ready && { ready }) } });
  const rows: readonly (readonly [kind: string, what: string, object: unknown, argo: string, flux?: string])[] = [
    ["RheaCluster", "ready on one node", cluster({}, { Ready: "True", ReplicasSpread: "False" }), "Healthy", "current"],
    ["RheaCluster", "settling", object("False", "False", "NotSettled"), "Progressing", "inProgress"],
    ["RheaCluster", "stalled", object("False", "True", "NotSettled"), "Degraded", "failed"],
    ["RheaCluster", "suspended", object("False", "False", "Suspended"), "Suspended", "current"],
    ["RheaKeyspace", "ready", object("True", "False", "Ready"), "Healthy: Ready"],
    ["RheaKeyspace", "changed", object("True", "False", "Ready", 1), "Progressing"],
    ["RheaKeyspace", "loading", object("False", "False", "Loading"), "Progressing: Loading"],
    ["RheaKeyspace", "unreachable", object("Unknown", "False", "NoAnswer"), "Progressing"],
    ["RheaKeyspace", "paused", object("False", "False", "ClusterPaused"), "Suspended"],
    ["RheaKeyspace", "full", object("False", "True", "OutOfSpace"), "Degraded: OutOfSpace"],
    ["RheaData", "applied", object("True", "False", "Applied"), "Healthy"],
    ["RheaData", "changed", object("True", "False", "Applied", 1), "Progressing"],
    ["RheaData", "without its source", object("False", "False", "SourceMissing"), "Degraded"],
    ["RheaData", "blocked", object("False", "True", "Blocked"), "Degraded: Blocked"],
    ["RheaUser", "over its quota", object("True", "False", "QuotaExceeded"), "Healthy"],
    ["RheaUser", "refused", object("False", "True", "PrefixNotAllowed"), "Degraded: PrefixNotAllowed"],
    ["RheaBackup", "running", { status: { phase: "Running" } }, "Progressing"],
    ["RheaBackup", "completed", { status: { phase: "Completed", id: "p1" } }, "Healthy: p1"],
    ["RheaBackup", "failed", { status: { phase: "Failed", error: "denied" } }, "Degraded: denied"],
    ["RheaStore", "ready", store("Up", true), "Healthy"],
    ["RheaStore", "up but not ready", store("Up"), "Progressing"],
    ["RheaStore", "draining", store("Draining", true), "Progressing"],
    ["RheaStore", "down", store("Down"), "Degraded"],
    ["RheaStore", "dead", store("Dead"), "Degraded"],
  ];
  for (const [kind, what, value, argo, flux] of rows) {
    it(`a ${kind} that is ${what} is ${argo}`, () => {
      assert.ok(health(kind, value).startsWith(argo), health(kind, value));
      if (flux !== undefined) assert.equal(fluxHealth(kind, value), flux);
    });
  }

  it("no Application prunes last, which a renamed RheaData would wait for forever", () => {
    const applications = parseAllDocuments(read("argocd/applications.yaml"));
    assert.doesNotMatch(JSON.stringify(applications), /PruneLast/);
  });

  it("a new object of every kind is in progress", () => {
    for (const file of readdirSync(new URL("../../crds/", GITOPS)).filter((name) => name.endsWith(".yaml"))) {
      const { kind } = (parse(read(`../../crds/${file}`)) as { spec: { names: { kind: string } } }).spec.names;
      assert.match(health(kind, cluster({}, undefined, -1)), /^Progressing/);
      // To kstatus, an object without any status is current.
      assert.match(read(`../../crds/${file}`), /default: \{.* observedGeneration: -1 \}/);
    }
    assert.equal(fluxHealth("RheaCluster", cluster({}, undefined, -1)), "inProgress");
  });
});

describe("gitops examples", () => {
  it("are YAML, with a cluster that is right @slow", () => {
    parseManifests("demo.yaml", read("clusters/demo.yaml"));
    for (const name of ["argocd/argocd-cm.yaml", "argocd/applications.yaml", "flux/rhea.yaml"]) {
      for (const document of parseAllDocuments(read(name))) assert.deepEqual(document.errors, [], name);
    }
  });
});
