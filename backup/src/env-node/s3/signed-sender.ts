import { AwsV4Signer } from "aws4fetch";
import { credentialsProvider } from "./credentials.js";
import { proxyAgentFor, send, type HttpOptions, type HttpResponse } from "./http.js";
import { bucketUrl, resolveRegion, type S3Settings } from "./settings.js";

/** Signs and sends one attempt. `path` is relative to the bucket. */
export type Sender = (
  method: string,
  path: string,
  headers?: Record<string, string>,
  body?: Uint8Array,
) => Promise<HttpResponse>;

/** The percent-encoding of Signature Version 4. */
export function uriEncode(text: string): string {
  return encodeURIComponent(text).replace(/[!'()*]/g, (char) => `%${char.charCodeAt(0).toString(16).toUpperCase()}`);
}

export function signedSender(bucket: string, options: S3Settings & HttpOptions): Sender {
  const region = resolveRegion(options);
  const base = bucketUrl(bucket, options);
  const agent = proxyAgentFor(new URL(base), options);
  const credentials = credentialsProvider(options.env ?? {}, region, options);
  const cache = new Map<string, ArrayBuffer>();
  return async (method, path, headers = {}, body) => {
    const url = base + path;
    const signer = new AwsV4Signer({ ...(await credentials()), service: "s3", region, cache, method, url, headers });
    const signed = Object.fromEntries((await signer.sign()).headers);
    return send({ method, url: new URL(url), headers: signed, body, agent }, options);
  };
}
