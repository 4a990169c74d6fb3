/** Which cluster a client belongs to. All its parts share one. */
import { RheaError } from "@rhea/common";

/**
 * The cluster that was named, else the first that answers; from then on an address at which another one answers is a wrong address. It is
 * also the header of every request to PD.
 */
export class KnownCluster {
  /** 0: not known yet. */
  clusterId: number;

  constructor(named: number | undefined) {
    this.clusterId = named ?? 0;
  }

  /** Takes note of who answered; 0: it does not say. Throws CLUSTER_MISMATCH for another cluster. */
  meet(clusterId: number, where: string): void {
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
