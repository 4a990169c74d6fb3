import assert from "node:assert/strict";
import type { Pod } from "../../../kube/index.js";
import { plan, type ProcessState } from "../../../plan/index.js";
import { NOW, blockedOf, observed, pdRecord, record, wanted } from "../../../plan/testing/plan-fixture.js";
import { processState } from "./process-state.js";
import { containerWith } from "../testing/platform-fixture.js";
import { readClocks } from "../times.js";

const RUNS = { ready: true, started: true, state: { running: { startedAt: new Date(0).toISOString() } } };
const waiting = (reason: string) => ({ state: { waiting: { reason } } });
const crashing = (exitCode: number, reason = "Error") => ({
  ...waiting("CrashLoopBackOff"),
  restartCount: 3,
  lastState: { terminated: { exitCode, reason } },
});

/** The state of a store in an unready pod, given the statuses of its containers. */
function stateOf(store: object, others: { proxy?: object; native?: object; init?: object } = {}): ProcessState {
  const { proxy = RUNS, native = RUNS, init = { ready: true, state: { terminated: { exitCode: 0 } } } } = others;
  const limited = (name: string, memory: string) => ({ name, resources: { limits: { memory } } });
  const pod: Pod = {
    metadata: { name: "demo-store-0" },
    spec: {
      initContainers: [{ name: "init" }, { name: "native", restartPolicy: "Always" }],
      containers: [limited("proxy", "1Gi"), limited("store", "40Mi")],
    },
    status: {
      initContainerStatuses: [containerWith({ name: "init", ...init }), containerWith({ name: "native", ...native })],
      containerStatuses: [containerWith({ name: "proxy", ...proxy }), containerWith(store)],
    },
  };
  const times = readClocks({ monotonicMs: () => NOW, wallMs: () => NOW });
  return processState({
    pod,
    times,
    clusterUid: "",
    claims: [],
    storageClasses: [],
    outdated: undefined,
    runs: new Map(),
  });
}

const withStore = (process: ProcessState) => observed({ stores: [record(0, { process }), record(1), record(2)] });

describe("a pod with sidecars", () => {
  it("shows the store's crash, with a command for its log", () => {
    for (const native of [RUNS, crashing(2)])
      assert.match(
        blockedOf(withStore(stateOf(crashing(1), { native }))),
        /code 1.*kubectl logs demo-store-0 -c store --previous/,
      );
  });

  it("has a ready store while a sidecar fails", () => {
    for (const name of ["proxy", "native"]) {
      for (const status of [crashing(7), crashing(137, "OOMKilled"), waiting("ImagePullBackOff")]) {
        const state = stateOf(RUNS, { [name]: status });
        assert.deepEqual(state, { kind: "running", sinceMs: 0, isReady: true, unreadySidecars: `container ${name}` });
        assert.deepEqual(plan(withStore(state), wanted(), NOW).actions, []);
      }
    }
  });

  it("has no ready store when a lost node has left the container statuses stale", () => {
    assert.deepEqual(stateOf(RUNS), { kind: "running", sinceMs: 0, isReady: false });
  });

  it("is pending, and not failing, while an init container holds it up after a reboot", () => {
    for (const name of ["init", "native"]) {
      for (const status of [crashing(1), waiting("ErrImagePull"), { ...RUNS, started: false }]) {
        const state = stateOf({ ...crashing(255, "Unknown"), ...waiting("PodInitializing") }, { [name]: status });
        assert.ok(state.kind === "pending", state.kind);
        assert.match(state.why, new RegExp(`init container ${name}`));
      }
    }
  });

  it("names an OOM kill with the limit of Rhea's container, also after the restart", () => {
    const [killed, named] = [crashing(137, "OOMKilled"), /OOMKilled with a memory limit of 40Mi/];
    assert.match(blockedOf(withStore(stateOf(killed, { proxy: killed }))), named);
    assert.match(blockedOf(observed({ pds: [pdRecord(0, { process: stateOf(killed) })] })), named);
    const { status, blocked } = plan(withStore(stateOf({ ...killed, ...RUNS })), wanted(), NOW);
    assert.match(status.stores[0]?.message ?? "", named);
    assert.deepEqual(blocked, []);
    assert.match(blockedOf(withStore(stateOf(crashing(137)))), /SIGKILL/);
  });
});
