/**
 * The command line of `rhea-operator`. The Helm chart passes these flags, and rhea-operator.ts reads them by their
 * camel-case names, which the compiler does not check.
 */
import type { MainContext } from "@rhea/common/env-node";
import { Command, InvalidArgumentError, Option } from "commander";

function parseDomain(text: string): string {
  const domain = text.toLowerCase().replace(/\.$/, "");
  if (domain.split(".").every((label) => /^[a-z\d]([a-z\d-]{0,61}[a-z\d])?$/.test(label))) return domain;
  throw new InvalidArgumentError("wanted a DNS name such as cluster.local");
}

export function operatorCommand(env: MainContext["env"]): Command {
  const list = (text: string) => text.split(",").flatMap((item) => (item.trim() === "" ? [] : [item.trim()]));
  const count = (text: string) => {
    const value = Number(text);
    if (!Number.isSafeInteger(value) || value < 1 || value > 64) throw new InvalidArgumentError("wanted 1 to 64");
    return value;
  };
  return new Command("rhea-operator")
    .description("Runs the Rhea clusters that RheaCluster objects describe.")
    .requiredOption(
      "--default-image <IMAGE>",
      "image for a RheaCluster that sets none; spec.version uses its repository [RHEA_DEFAULT_IMAGE]",
      env["RHEA_DEFAULT_IMAGE"],
    )
    .option("--cluster-domain <DOMAIN>", "the cluster's DNS domain, for certificates", parseDomain, "cluster.local")
    .option("--watch-namespaces <LIST>", "namespaces to watch, comma-separated; empty: all", list, [])
    .option(
      "--token-review-binding <NAME>",
      "ClusterRoleBinding to which gateways are added, so that they may create TokenReviews; unset: you grant that [RHEA_TOKEN_REVIEW_BINDING]",
      env["RHEA_TOKEN_REVIEW_BINDING"],
    )
    .option(
      "--role-binding <NAME>",
      "the operator's RoleBinding in each watched namespace; its subjects are bound there to the ClusterRole NAME-finalizers, so that the namespace can be deleted; if all namespaces are watched, such bindings lose their finalizer [RHEA_ROLE_BINDING]",
      env["RHEA_ROLE_BINDING"],
    )
    .option("--leader-election-namespace <NAMESPACE>", "namespace of the Lease (default: the operator's own)")
    .option(
      "--health-address <HOST:PORT>",
      "where /livez, /readyz and /metrics are served; 0.0.0.0 includes IPv6",
      "0.0.0.0:8081",
    )
    .option(
      "--metrics-token-file <FILE>",
      "has the bearer token with which /metrics also serves the tenants' series of clusters with TLS",
    )
    .addOption(
      new Option("--log-level <LEVEL>", "minimum log level")
        .choices(["error", "warn", "info", "debug"])
        .default("info"),
    )
    .option("--kubeconfig <FILE>", "default: KUBECONFIG, ~/.kube/config, or the service account of the pod")
    .option("--workers <COUNT>", "clusters reconciled concurrently", count, 4)
    .helpOption("--help", "print this")
    .exitOverride()
    .configureOutput({ writeErr: () => undefined });
}
