/** Finds out which connections the NetworkPolicies allow, by making them. */
import { isDeepStrictEqual } from "node:util";
import { runProgram } from "./command.js";
import { until } from "./wait.js";

export const DEFAULT_DENY = {
  apiVersion: "networking.k8s.io/v1",
  kind: "NetworkPolicy",
  metadata: { name: "default-deny" },
  spec: { podSelector: {}, policyTypes: ["Ingress", "Egress"] },
};

const CONNECT = `
const connects = ([host, port]) => new Promise((resolve) =>
  net.connect({ host, port, timeout: 2000 }, () => resolve(true))
    .on("error", () => resolve(false))
    .on("timeout", () => resolve(false)));
Promise.all(JSON.parse(process.argv[1]).map(connects)).then((all) => {
  console.log(JSON.stringify(all));
  process.exit();
});`;

export type Targets = Readonly<Record<string, readonly [host: string, port: number]>>;

/** Waits until a pod can connect to the targets named in `open`, and to none of the others. */
export async function untilReaches(
  { namespace }: { readonly namespace: string },
  pod: string,
  targets: Targets,
  open: readonly string[],
): Promise<void> {
  const command = ["node", "-e", CONNECT, JSON.stringify(Object.values(targets))];
  let seen = "";
  const matches = async () => {
    const { code, out, err } = await runProgram("kubectl", ["--namespace", namespace, "exec", pod, "--", ...command]);
    seen = err;
    if (code !== 0) return false;
    const results = JSON.parse(out) as boolean[];
    const reached = Object.keys(targets).filter((_, at) => results[at]);
    seen = `it reaches [${reached.join(", ")}]`;
    return isDeepStrictEqual(new Set(reached), new Set(open));
  };
  await until(`${namespace}/${pod} reaches only [${open.join(", ")}]`, matches, 60_000, {
    describe: () => Promise.resolve(seen),
  });
}
