/** cert-manager's controllers, as a process beside the test cluster's control plane. Its webhook does not run. */
import { join } from "node:path";
import type { KeyPair } from "@rhea/operator";
import { mustRun } from "./command.js";
import { startController } from "./controller-process.js";
import type { Lane } from "./lane.js";

export interface CertManager {
  /** Creates a ClusterIssuer. Its CA's key is in the namespace of cert-manager. */
  addIssuer(name: string, ca: KeyPair, root: KeyPair): Promise<void>;
  /** Restarts the controllers with cert-manager's own approver, which approves every request. */
  approveAll(): Promise<void>;
  /** Stops the controllers, and removes their CRDs and objects. */
  close(): Promise<void>;
}

/** Starts without an approver. `home` is the namespace of cert-manager. */
export async function startCertManager(home: Lane): Promise<CertManager> {
  const folder = process.env["CERT_MANAGER_DIR"];
  if (folder === undefined) throw new Error("CERT_MANAGER_DIR is not set: run specs with `npm run test:kube`");
  const crds = `--filename=${join(folder, "crds")}`;
  await mustRun("kubectl", ["apply", "--server-side", crds]);
  await mustRun("kubectl", ["wait", "--for=condition=Established", crds]);
  const start = (approves: boolean) =>
    startController(join(folder, "bin", "cert-manager"), [
      `--cluster-resource-namespace=${home.namespace}`,
      `--approve=${approves}`,
    ]);
  let stop = start(false);
  return {
    async addIssuer(name, ca, root) {
      const stringData = { "tls.crt": ca.certPem, "tls.key": ca.keyPem, "ca.crt": root.certPem };
      await home.apply({ apiVersion: "v1", kind: "Secret", metadata: { name }, stringData });
      const spec = { ca: { secretName: name } };
      const input = JSON.stringify({
        apiVersion: "cert-manager.io/v1",
        kind: "ClusterIssuer",
        metadata: { name },
        spec,
      });
      await home.kubectl(["apply", "-f", "-"], { input });
    },
    async approveAll() {
      await stop();
      stop = start(true);
    },
    async close() {
      await stop();
      await mustRun("kubectl", ["delete", crds]);
    },
  };
}
