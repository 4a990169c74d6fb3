/** A pod in another namespace uses the HTTP API with nothing but its ServiceAccount's token. */
import assert from "node:assert/strict";
import { applyGatewayExample, getFromPod, until, useLane } from "../harness/index.js";

const KEY = "billing/config/currency";

describe("login to the gateway", () => {
  const lane = useLane({ operator: true });
  const team = useLane({ labels: {} });

  it("a pod reads its team's RheaData", async () => {
    await applyGatewayExample(lane, team);
    assert.equal(await getFromPod(lane, team, KEY), "200 EUR");
  });

  it("its token for the API server is refused", async () => {
    const token = "/var/run/secrets/kubernetes.io/serviceaccount/token";
    assert.match(await getFromPod(lane, team, KEY, token), /^401 .*another audience/);
  });

  it("it is refused another team's prefix, which the audit log shows", async () => {
    assert.match(await getFromPod(lane, team, "shop/secret"), /^403 .*PERMISSION_DENIED/);
    const find = async () => {
      const log = await lane.kubectl(["logs", "--selector=app.kubernetes.io/component=gateway", "--tail=-1"]);
      return log.split("\n").find((line) => line.includes('"log":"audit"') && line.includes("shop/secret"));
    };
    const { user, serviceAccount, address, code } = JSON.parse(await until("the audit line", find, 30_000)) as Record<
      string,
      string
    >;
    assert.deepEqual([user, serviceAccount, code], ["billing", `${team.namespace}/invoices`, "PERMISSION_DENIED"]);
    assert.ok(
      address?.includes(await team.kubectl(["get", "pod/invoices", "-o", "jsonpath={.status.podIP}"])),
      address,
    );
  });
});
