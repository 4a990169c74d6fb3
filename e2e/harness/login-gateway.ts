/** A gateway under TLS in front of a `TlsCluster`, with the files that the operator gives it. Tests only. */
import { mkdirSync, mkdtempSync, readFileSync, renameSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { GATEWAY_URI, PERSON_ROLE, callerUri, personUri, type Identity } from "@rhea/common";
import { nodeRng } from "@rhea/common/env-node";
import { createCa, issue, type KeyPair } from "@rhea/operator";
import { PROGRAMS, launch, type Running } from "./process.js";
import { CLUSTER_ID, PD, tlsFlags, type TlsCluster } from "./tls-cluster.js";

const validity = (validMs = 86_400_000) => ({ nowMs: Date.now(), validMs, rng: nodeRng });

export class LoginGateway {
  url = "";
  caFile = "";
  process: Running | undefined;
  readonly #cluster: TlsCluster;
  readonly #loginCa = createCa({ name: "logins", ...validity() });

  constructor(cluster: TlsCluster) {
    this.#cluster = cluster;
    mkdirSync(this.at());
  }

  at(file = ""): string {
    return join(this.#cluster.dataDir("gateway"), file);
  }

  /** Replaces a file of the users folder at once, and returns its path. Anything but text is written as JSON. */
  write(file: string, content: string | object): string {
    writeFileSync(this.at("new"), typeof content === "string" ? content : JSON.stringify(content));
    renameSync(this.at("new"), this.at(file));
    return this.at(file);
  }

  async start(users: readonly string[], flags: readonly string[] = []): Promise<void> {
    const own = await this.#cluster.certificate("gateway", "gateway");
    this.caFile = own.caFile;
    const ca = {
      certPem: readFileSync(own.caFile, "utf8"),
      keyPem: readFileSync(await this.#cluster.caKeyFile(), "utf8"),
    };
    for (const name of users) {
      const { certPem, keyPem } = await this.#issue(ca, "client", name, GATEWAY_URI);
      this.write(`user-${name}.crt`, certPem);
      this.write(`user-${name}.key`, keyPem);
    }
    this.write("ca.crt", ca.certPem);
    this.write("login-ca.crt", (await this.#loginCa).certPem);
    this.write(
      "users.json",
      users.map((name) => ({ name })),
    );
    this.process = launch(PROGRAMS.gateway, [
      ...["--pd", this.#cluster.address(PD), "--cluster-id", String(CLUSTER_ID), "--address", "127.0.0.1:0"],
      ...["--users-dir", this.at(), ...tlsFlags(own), ...flags],
    ]);
    [, this.url = ""] = await this.process.says(/ready: url (\S+),/, 60_000);
  }

  /** The files of a person's certificate, by default from the login CA. */
  async person(identity: Identity, user: string, { ca, validMs }: { ca?: KeyPair; validMs?: number } = {}) {
    const signer = ca ?? (await this.#loginCa);
    const { certPem, keyPem } = await this.#issue(signer, PERSON_ROLE, user, personUri(identity) ?? "", validMs);
    const folder = mkdtempSync(this.#cluster.dataDir("person-"));
    const files = { certFile: join(folder, "tls.crt"), keyFile: join(folder, "tls.key") };
    writeFileSync(files.certFile, certPem);
    writeFileSync(files.keyFile, keyPem);
    return files;
  }

  #issue(ca: KeyPair, role: string, name: string, secondUri: string, validMs?: number): Promise<KeyPair> {
    const uris = { uri: callerUri({ clusterId: CLUSTER_ID, role, name }), secondUri };
    return issue({ ca, commonName: name, dnsNames: [], usages: "client", ...uris, ...validity(validMs) });
  }
}
