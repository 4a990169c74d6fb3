/**
 * The network between pods: an address for each, DNS from the Services as they are now, and partitions between nodes.
 */
import type { Net } from "@rhea/common";
import { RESOURCES, type Pod } from "@rhea/operator/kube";
import type { ProcessTime, SimNet, SimRandom } from "@rhea/testkit";
import type { ApiServer } from "../api-server/api-server.js";

/** Whether nothing gets from one node to another. */
type PartitionRule = (from: string, to: string) => boolean;

const ANY = "0.0.0.0";

/** A pod's IP address. It is unique, because the simulated API server ends each uid with a serial number. */
export function addressOf({ metadata }: Pod): string {
  const serial = Number(metadata?.uid?.slice(-12));
  return `10.0.${serial >> 8}.${serial & 255}`;
}

export class PodNetwork {
  readonly #server: ApiServer;
  readonly #net: SimNet;
  readonly #random: SimRandom;
  /** Nodes by host, for all hosts that ever were: a dead pod on a lost node is as silent as a live one. */
  readonly #nodes = new Map<string, string>();
  readonly #running = new Set<string>();
  readonly #partitions = new Set<PartitionRule>();
  readonly #blocked = new Set<string>();

  constructor(server: ApiServer, net: SimNet, random: SimRandom) {
    this.#server = server;
    this.#net = net;
    this.#random = random;
  }

  /** The network of a process at `host` on `node`. `dial` may name another address than DNS would. */
  attach(
    host: string,
    node: string,
    time?: Pick<ProcessTime, "arrive">,
    dial = (address: string) => address,
  ): { readonly net: Net; kill(): void } {
    this.#nodes.set(host, node);
    this.#running.add(host);
    if (this.#partitions.size > 0) this.#update();
    const link = this.#net.processNet(host, time);
    const net: Net = {
      connect: (address) => {
        const channel = () => link.net.connect(this.#resolve(dial(address)));
        return {
          address,
          unary: (method, request, options) => channel().unary(method, request, options),
          stream: (method) => channel().stream(method),
          close: () => undefined,
        };
      },
      createServer: (rules) => {
        const server = link.net.createServer(rules);
        return {
          unary: server.unary.bind(server),
          stream: server.stream.bind(server),
          close: server.close.bind(server),
          listen: (address) => server.listen(address.replace(ANY, host)).then(() => address),
        };
      },
    };
    const kill = (): void => {
      this.#running.delete(host);
      link.kill();
    };
    return { net, kill };
  }

  /** Blocks links, also those of pods that come later, until the returned function is called. */
  partition(partition: PartitionRule): () => void {
    this.#partitions.add(partition);
    this.#update();
    return () => {
      if (this.#partitions.delete(partition)) this.#update();
    };
  }

  /** Partitions a node from all others. */
  isolate(node: string): () => void {
    return this.partition((from, to) => (from === node) !== (to === node));
  }

  #update(): void {
    const partitions = [...this.#partitions];
    for (const [from, fromNode] of this.#nodes) {
      for (const [to, toNode] of this.#nodes) {
        const link = `${from}>${to}`;
        if (partitions.some((partition) => partition(fromNode, toNode))) {
          this.#blocked.add(link);
          this.#net.block(from, to);
        } else if (this.#blocked.delete(link)) this.#net.unblock(from, to);
      }
    }
  }

  /**
   * `POD.SERVICE.NAMESPACE.svc` is one pod; `SERVICE.NAMESPACE.svc` is any of them that listens. Nobody listens at a
   * name that stays unresolved.
   */
  #resolve(address: string): string {
    const [host = "", port = ""] = address.split(":");
    const [domain, namespace = "", service = "", hostname] = host.split(".").reverse();
    if (domain !== "svc") return address;
    const { selector = {}, publishNotReadyAddresses } =
      this.#server.find(RESOURCES.services, { namespace, name: service })?.spec ?? {};
    const addresses = this.#server.list(RESOURCES.pods).flatMap(({ metadata, spec, status }) => {
      if (hostname !== undefined && (spec?.hostname !== hostname || spec.subdomain !== service)) return [];
      const labels = Object.entries(selector);
      const isSelected = labels.length > 0 && labels.every(([key, value]) => metadata?.labels?.[key] === value);
      const isPublished =
        publishNotReadyAddresses === true ||
        status?.conditions?.find(({ type }) => type === "Ready")?.status === "True";
      return isSelected && isPublished ? (status?.podIP ?? []) : [];
    });
    const listening = addresses.filter((each) => this.#running.has(each));
    return `${listening.length > 0 ? this.#random.pick(listening) : (addresses[0] ?? host)}:${port}`;
  }
}
