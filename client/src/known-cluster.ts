/** Which cluster a client belongs to. All its parts share one. */
import { RheaError } from "@rhea/common";

/**
 * The configured cluster id, or else that of the first server to respond. Servers of any other cluster are rejected
 * from then on. The object doubles as the header of every request to PD. A request must hold the object and not a
 * copy, because the id is filled in after the first request is built.
 */
export class KnownCluster {
  /** 0: not known yet. */
  clusterId: number;

  constructor(named: number | undefined) {
    this.clusterId = named ?? 0;
  }

  /** Adopts or checks a server's cluster id; 0 means that it sent none. Throws CLUSTER_MISMATCH for another cluster. */
  observe(clusterId: number, where: string): void {
    if (clusterId === 0 || clusterId === this.clusterId) return;
    if (this.clusterId !== 0) {
      throw new RheaError(
        "CLUSTER_MISMATCH",
        `${where} belongs to cluster ${clusterId}, this client belongs to cluster ${this.clusterId}`,
      );
    }
    this.clusterId = clusterId;
  }
}
