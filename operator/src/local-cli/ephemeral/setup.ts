/** Decides from the command line what an ephemeral cluster runs: a team's users and keys, or a cluster file. */
import { statSync } from "node:fs";
import { join } from "node:path";
import { RheaError, randomClusterId } from "@rhea/common";
import { nodeRng } from "@rhea/common/env-node";
import { CLUSTER_ID_ANNOTATION } from "../../specs/index.js";
import { KIND, readManifests, textAt } from "@rhea/resources";
import { readManifestFiles } from "@rhea/resources/env-node";
import {
  createLocalTls,
  defaultClusterFile,
  type ClusterSource,
  type LocalTls,
} from "../../platforms/process/index.js";
import type { Installation, Options } from "../command.js";
import { admitTeam, chooseUser, type Team } from "./team.js";
import { issueTokens, type LocalTokens } from "./tokens.js";

/** Grants and quotas do not depend on replication, and each further process slows the start. */
const TEAM_CLUSTER = { pd: { replicas: 1 }, stores: { replicas: 1 }, regions: { replicas: 1 } } as const;

export interface Setup {
  readonly source: ClusterSource;
  /** `chosen` is the user whose credentials the variables name. */
  readonly team?: Team & Pick<LocalTokens, "tokens"> & { readonly tls: LocalTls; readonly chosen: string };
}

/** @throws {RheaError} INVALID_CONFIG or INVALID_ARGUMENT, before any process has started */
export async function prepare(
  options: Options,
  { commands, defaultFile }: Installation,
  dataDir: string,
): Promise<Setup> {
  const files = readManifestFiles(process.cwd(), options.files, true);
  const manifests = files.flatMap(({ name, content }) => readManifests(name, content));
  const team = admitTeam(manifests, options.namespace);
  if (team !== undefined) {
    const chosen = chooseUser(team, options.user);
    const clusterId = randomClusterId(nodeRng);
    const metadata = { name: team.clusterName, annotations: { [CLUSTER_ID_ANNOTATION]: String(clusterId) } };
    const { issuer, users, tokens } = await issueTokens([...team.users.values()]);
    const tls = await createLocalTls(join(dataDir, "tls"), clusterId, users, [issuer]);
    return {
      source: { cluster: { metadata, spec: TEAM_CLUSTER }, data: team.data },
      team: { ...team, tls, tokens, chosen },
    };
  }
  if ((options.user ?? options.namespace) !== undefined)
    throw new RheaError("INVALID_ARGUMENT", "--user and --namespace need files with a RheaUser");
  const [file, other] = options.files;
  if (file === undefined) return { source: { file: defaultClusterFile({ dataDir, commands }, defaultFile) } };
  const hasCluster = manifests.some(({ value }) => textAt(value, "kind") === KIND);
  if (hasCluster && other === undefined && statSync(file).isFile()) return { source: { file } };
  const advice = `add the team's, or pass one file with a ${KIND} for a cluster without users`;
  throw new RheaError("INVALID_CONFIG", `there is no RheaUser in ${options.files.join(", ")}: ${advice}`);
}
