/** Gets a person's short-lived certificate from the operator, by a CertificateSigningRequest, and caches it. */
import { X509Certificate, hash, randomUUID } from "node:crypto";
import { mkdirSync, readFileSync, renameSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { RheaError, pemCertificates, type Identity } from "@rhea/common";
import { PERSON_SIGNER } from "@rhea/common/kubernetes";
import { createSigningRequest } from "@rhea/operator/certificates";
import { RESOURCES, type KubeObject } from "@rhea/operator/kube";
import { cacheDirectory } from "../cache-directory.js";
import type { Certificate } from "./certificate-files.js";
import type { PluginContext } from "./context.js";

/** A certificate with less time left is replaced. This also allows for a clock that is a little behind. */
const MIN_LEFT_MS = 180_000;
const ANSWER_TIMEOUT_MS = 20_000;
const POLL_MS = { first: 20, longest: 500 } as const;

export class PersonLogin {
  readonly #context: PluginContext;
  readonly #user: string;
  /** Undefined without a cache directory. */
  readonly #cacheFile: string | undefined;
  #current: Promise<Certificate | undefined>;
  #hasRequested = false;

  constructor(context: PluginContext, { metadata = {} }: KubeObject, { name, groups }: Identity) {
    this.#context = context;
    this.#user = `${metadata.namespace ?? ""}/${metadata.name ?? ""}`;
    // Another identity, or this one with other groups or subjects, never gets the entry.
    const id = hash("sha256", JSON.stringify([metadata.uid, metadata.generation, name, groups.toSorted()]));
    const directory = cacheDirectory(context.cli.env);
    this.#cacheFile = directory === "" ? undefined : join(directory, "people", `${id}.json`);
    this.#current = Promise.resolve(this.#cached());
  }

  /** Rejects with PERMISSION_DENIED, or with UNAVAILABLE if the operator does not answer. */
  certificate(): Promise<Certificate> {
    const next = this.#current.then((known) => (known !== undefined && this.#isFresh(known) ? known : this.#request()));
    this.#current = next.catch(() => undefined);
    return next;
  }

  /** Gives up a certificate of an earlier command, because the cluster may have other CAs by now. */
  discardCached(): void {
    if (!this.#hasRequested) this.#current = Promise.resolve(undefined);
  }

  #isFresh({ cert }: Certificate): boolean {
    return new X509Certificate(cert).validToDate.getTime() - this.#context.wallMs() > MIN_LEFT_MS;
  }

  #cached(): Certificate | undefined {
    try {
      const cached = JSON.parse(readFileSync(this.#cacheFile ?? "", "utf8")) as Certificate;
      return this.#isFresh(cached) ? cached : undefined;
    } catch {
      return undefined; // absent or damaged
    }
  }

  #cache(certificate: Certificate): void {
    if (this.#cacheFile === undefined) return;
    try {
      mkdirSync(dirname(this.#cacheFile), { recursive: true, mode: 0o700 });
      const scratch = `${this.#cacheFile}.${process.pid}`;
      writeFileSync(scratch, JSON.stringify(certificate), { mode: 0o600 });
      renameSync(scratch, this.#cacheFile);
    } catch {
      // The next command asks again.
    }
  }

  async #request(): Promise<Certificate> {
    this.#hasRequested = true;
    const { kube, wallMs } = this.#context;
    const request = {
      commonName: PERSON_SIGNER.name,
      dnsNames: [],
      usages: "client",
      nowMs: wallMs(),
      validMs: 0,
    } as const;
    const { csrPem, keyPem } = await createSigningRequest(request, { algorithm: "ECDSA", size: 256 });
    const metadata = { name: `rhea-${randomUUID()}`, annotations: { [PERSON_SIGNER.userAnnotation]: this.#user } };
    const spec = {
      signerName: PERSON_SIGNER.name,
      request: btoa(csrPem),
      usages: ["digital signature", "client auth"],
    };
    await kube.client.create(RESOURCES.certificateSigningRequests, { metadata, spec }).catch((cause: unknown) => {
      const { code, message } = RheaError.from(cause);
      if (code !== "KUBE_FORBIDDEN") throw cause;
      throw new RheaError("PERMISSION_DENIED", `${message}; the operator's chart allows it to rbac.loginGroups`, {
        cause,
      });
    });
    const [cert = "", ...cas] = pemCertificates(await this.#answerTo(metadata.name));
    const certificate = { ca: cas.join("\n"), cert, key: keyPem };
    this.#cache(certificate);
    return certificate;
  }

  /** The person's certificate, followed by the CAs that verify the gateway. */
  async #answerTo(name: string): Promise<string> {
    const { kube, cli } = this.#context;
    const deadlineMs = cli.now() + ANSWER_TIMEOUT_MS;
    for (
      let pauseMs: number = POLL_MS.first;
      cli.now() < deadlineMs;
      pauseMs = Math.min(1.5 * pauseMs, POLL_MS.longest)
    ) {
      await cli.sleep(pauseMs);
      const { status } = (await kube.client.find(RESOURCES.certificateSigningRequests, { name })) ?? {};
      if (status?.certificate !== undefined) return atob(status.certificate);
      const denial = status?.conditions?.find(({ type }) => type !== "Approved");
      if (denial !== undefined) throw new RheaError("PERMISSION_DENIED", denial.message ?? denial.type);
    }
    const advice = `check that it runs, is of Rhea 0.7 or later, and that RheaUser ${this.#user} is Ready`;
    throw new RheaError("UNAVAILABLE", `the operator has not answered CertificateSigningRequest ${name}: ${advice}`);
  }
}
