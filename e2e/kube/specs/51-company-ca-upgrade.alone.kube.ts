/** A cluster that the previous release made under a company's intermediate CA, through an upgrade and a new CA. */
import assert from "node:assert/strict";
import { writeFileSync } from "node:fs";
import { RheaError, callOnce, callerUri } from "@rhea/common";
import { nodeRng } from "@rhea/common/env-node";
import { issue, type KeyPair } from "@rhea/operator";
import { PdMethods } from "@rhea/proto";
import { grpcNet } from "@rhea/rpc";
import { folderPerTest } from "@rhea/testkit";
import { companyCa } from "../../harness/company-pki.js";
import {
  endOverlap,
  image,
  installOperator,
  previousChart,
  previousImage,
  secretTexts,
  startLoad,
  until,
  untilServed,
  useLane,
  type Load,
} from "../harness/index.js";

type Files = Readonly<Record<string, string>>;

const ONE = { replicas: 1, storage: { size: "1Gi" } };
const REFUSED = /is not an issuer/;

describe("a company's intermediate CA", function () {
  this.timeout(600_000);
  const lane = useLane();
  const at = folderPerTest();
  const demo = lane.rheaCluster("demo");
  const root = companyCa("root");
  const [given, other] = [companyCa("given", root), companyCa("other", root)];
  let previous: { readonly chart: string; readonly image: string };
  let kept: Files;
  let load: Load;

  const apply = (clusterImage: string, tls: object = {}) =>
    demo.apply(
      {
        image: clusterImage,
        tls: { issuerSecret: "issuer", ...tls },
        pd: ONE,
        stores: { ...ONE, replicas: 3 },
      },
      { isVerbatim: clusterImage === previous.image },
    );
  const give = ({ certPem, keyPem }: KeyPair) => {
    const stringData = { "tls.crt": certPem, "tls.key": keyPem, "ca.crt": root.certPem };
    return lane.apply({ apiVersion: "v1", kind: "Secret", metadata: { name: "issuer" }, stringData });
  };

  /** An administrator whom `ca` has signed. It trusts the whole root. */
  async function adminFrom(ca: KeyPair): Promise<Files> {
    const uri = callerUri({ clusterId: Number(kept["clusterId"]), role: "admin", name: "shop" });
    const names = { uri, commonName: "shop", dnsNames: [], usages: "client" } as const;
    const { certPem, keyPem } = await issue({ ...names, ca, nowMs: Date.now(), validMs: 3_600_000, rng: nodeRng });
    return { "ca.crt": root.certPem, "tls.crt": certPem + ca.certPem, "tls.key": keyPem };
  }

  function outcomeOf(files: Files): Promise<string> {
    for (const [name, text] of Object.entries(files)) writeFileSync(at(name), text);
    const tls = { caFile: at("ca.crt"), certFile: at("tls.crt"), keyFile: at("tls.key") };
    const header = { clusterId: Number(kept["clusterId"]) };
    return callOnce(grpcNet({ tls }), demo.pdAddress, PdMethods.GetStores, { header }, 10_000).then(
      () => "accepted",
      (error: unknown) => RheaError.from(error).message,
    );
  }
  const untilOutcome = (files: Files, pattern: RegExp) =>
    until(String(pattern), async () => pattern.test(await outcomeOf(files)), 150_000, { everyMs: 2_000 });

  before(function () {
    previous = { chart: previousChart(this), image: previousImage(this) };
  });
  afterEach(async function () {
    if (this.currentTest?.state === "failed") await installOperator();
  });

  it("the previous release creates the cluster, and the new operator keeps its certificates", async () => {
    await installOperator({}, previous);
    await give(given);
    await apply(previous.image);
    await demo.untilReady(120_000);
    kept = await secretTexts(lane, "demo-client");
    load = await startLoad(await demo.connect(), { writers: 2, pauseMs: 50 });
    await installOperator();
    const isMarked = async () => (await secretTexts(lane, "demo-client"))["ca.crt"]?.startsWith("# rhea: issuer");
    await until("the issuer is marked", isMarked, 90_000);
    assert.equal((await secretTexts(lane, "demo-client"))["tls.crt"], kept["tls.crt"]);
    const rheactl = ["rheactl", "--cluster-file", "/client/cluster.json", "put", "a", "1"];
    const ofPrevious = await lane.run("old", rheactl, { image: previous.image, secrets: { "demo-client": "/client" } });
    assert.equal(ofPrevious.code, 0, ofPrevious.out);
  });

  it("the new image accepts the kept certificate, and no other CA of the root", async () => {
    await apply(image());
    await demo.untilReady(240_000);
    await untilOutcome(kept, /^accepted$/);
    for (const ca of [other, root]) assert.match(await outcomeOf(await adminFrom(ca)), REFUSED);
  });

  it("accepts another CA once the spec names it", async () => {
    await apply(image(), { additionalCAs: other.certPem });
    await untilOutcome(await adminFrom(other), /^accepted$/);
  });

  it("a new cluster with an unusable issuerSecret is Stalled", async () => {
    const { "tls.crt": crt, "tls.key": key, "ca.crt": ca } = kept;
    const stringData = { "tls.crt": crt, "tls.key": key, "ca.crt": ca };
    await lane.apply({ apiVersion: "v1", kind: "Secret", metadata: { name: "issued" }, stringData });
    const fresh = lane.rheaCluster("fresh");
    await fresh.apply({ tls: { issuerSecret: "issued" }, pd: ONE, stores: { ...ONE, replicas: 3 } });
    await fresh.untilSays("Stalled", /Secret issued cannot be the CA.*is not a CA/, 60_000);
    await fresh.remove();
  });

  it("a new intermediate retires the certificates of the earlier one", async () => {
    await give(companyCa("next", root));
    await untilServed(lane, "demo", "the new CA's certificate", ({ issuer }) => issuer === "CN=next");
    const copy = { ...kept, "ca.crt": root.certPem };
    assert.equal(await outcomeOf(copy), "accepted");
    await endOverlap(lane, "demo");
    await untilOutcome(copy, REFUSED);
    const { failed, errors } = await load.stop();
    assert.equal(failed, 0, JSON.stringify(errors));
  });
});
