/** `npm run bench -- logins`: gets through a gateway with an issuer's token, in turns with a user's certificate. */
import { readFileSync } from "node:fs";
import { Agent, request, type RequestOptions } from "node:https";
import { text } from "node:stream/consumers";
import { parseArgs } from "node:util";
import { connect } from "@rhea/client/env-node";
import { LoginGateway } from "../e2e/harness/login-gateway.js";
import { AUDIENCE, OidcIssuer } from "../e2e/harness/oidc-issuer.js";
import { responseTo } from "../e2e/harness/probes.js";
import { PD, TlsCluster } from "../e2e/harness/tls-cluster.js";
import { number, say, sayMachine, wholeNumber } from "./report.js";

const option = (value: string) => ({ type: "string", default: value }) as const;
const { values: flags } = parseArgs({ options: { rounds: option("5"), seconds: option("2"), callers: option("32") } });
const read = (flag: keyof typeof flags): number => wholeNumber(flag, flags[flag]);
const [rounds, seconds, callers] = [read("rounds"), read("seconds"), read("callers")];
const [USER, KEY, VALUE] = ["deploy", "bench/key", "v".repeat(100)];

type Get = () => Promise<unknown>;

async function rateOf(get: Get): Promise<number> {
  const startMs = performance.now();
  let count = 0;
  const loop = async (): Promise<void> => {
    for (; performance.now() < startMs + seconds * 1_000; count++)
      if (String(await get()) !== VALUE) throw new Error("a get has failed");
  };
  await Promise.all(Array.from({ length: callers }, loop));
  return count / ((performance.now() - startMs) / 1_000);
}

/** The first round warms up. The others give ratios to the first way. */
async function compare(title: string, ways: Readonly<Record<string, Get>>): Promise<void> {
  const all: number[][] = [];
  for (let round = 0; round <= rounds; round++) all.push(await Array.fromAsync(Object.values(ways), rateOf));
  const median = (of: (rates: number[]) => number): number =>
    all
      .slice(1)
      .map(of)
      .sort((a, b) => a - b)[(rounds - 1) >> 1] ?? 0;
  for (const [at, name] of Object.keys(ways).entries()) {
    const [rate, ratio] = [median((rates) => rates[at] ?? 0), median((rates) => (rates[at] ?? 0) / (rates[0] ?? 0))];
    say(`${title}, ${name}: ${number(rate)} gets/s, ${ratio.toFixed(2)} x`);
  }
}

sayMachine(`logins: PD, 3 stores and one gateway under TLS, ${callers} callers, medians of ${rounds} rounds`);
const [cluster, issuer] = [new TlsCluster(), new OidcIssuer()];
await using open = new AsyncDisposableStack();
open.defer(() => cluster.close());
open.defer(() => issuer.close());
const [root] = await Promise.all([cluster.open(), issuer.start()]);
await root.admin.setClusterConfig({ users: { list: [{ name: USER, grants: [{ prefix: KEY, access: "read" }] }] } });
await root.put(KEY, VALUE);
await cluster.untilKnown(USER);
const gateway = new LoginGateway(cluster);
gateway.write("issuers.json", [{ name: "ci", url: issuer.url, audience: AUDIENCE }]);
gateway.write("subjects.json", { [USER]: [{ issuer: "ci", user: "job" }] });
await gateway.start([USER]);

const { url, caFile } = gateway;
const tls = await cluster.certificate("client", USER);
const token = await issuer.sign({ sub: "job", exp: 2 ** 32 });
const overHttp = (options: RequestOptions, pair = {}): Get => {
  const agent = open.adopt(new Agent({ keepAlive: true, ca: readFileSync(caFile), ...pair }), (one) => one.destroy());
  return async () => text(await responseTo(request(`${url}/v1/kv/${KEY}`, { ...options, agent })));
};
await compare("HTTP", {
  certificate: overHttp({}, { cert: readFileSync(tls.certFile), key: readFileSync(tls.keyFile) }),
  token: overHttp({ headers: { authorization: `Bearer ${token}`, "rhea-user": USER } }),
});
const natively = async (options: Parameters<typeof connect>[0]): Promise<Get> => {
  const kv = open.adopt(await connect(options), (one) => one.close());
  return () => kv.get(KEY);
};
await compare("Node client", {
  "certificate at the gateway": await natively({ gateway: { url, ...tls } }),
  "token at the gateway": await natively({
    gateway: { url, caFile, user: USER, tokenFile: gateway.write("token", token) },
  }),
  "certificate at the stores": await natively({ pd: [cluster.address(PD)], tls }),
});
