/** Objects under a prefix of an S3 bucket. All four calls are idempotent, so each can be retried. */
import { createHash } from "node:crypto";
import { setMaxListeners } from "node:events";
import { RheaError } from "@rhea/common";
import { checkObjectName } from "../../objects/object-name.js";
import type { ObjectStore } from "../../objects/object-store.js";
import type { S3Location } from "../location.js";
import { deleteVersions } from "./delete-versions.js";
import { withRetries, type HttpOptions, type HttpResponse } from "./http.js";
import { parseFailure, s3Error } from "./response-errors.js";
import { encryptionHeaders, resolveRegion, type S3Settings } from "./settings.js";
import { signedSender, uriEncode, type Sender } from "./signed-sender.js";
import { child, childText, parseXml } from "./xml.js";

export type S3Options = S3Settings & HttpOptions;

interface ListPage {
  /** Keys are UTF-8: a string sliced from the response would keep all of it in memory. */
  readonly objects: { readonly key: Buffer; readonly bytes: number }[];
  /** Empty on the last page. */
  readonly nextToken: string;
}

/**
 * Returns a function that makes one upload attempt. A write-once bucket policy denies uploads without `If-None-Match`,
 * and some servers reject that header, so it is sent only after a denial, and from then on if it helped.
 */
function uploader(request: Sender, options: S3Options): (path: string, body: Uint8Array) => Promise<HttpResponse> {
  const encryption = encryptionHeaders(options);
  let needsCondition = false;
  return async (path, body) => {
    // The server checks the upload against this signed digest, which buckets with Object Lock require.
    const headers = { ...encryption, "content-md5": createHash("md5").update(body).digest("base64") };
    const putIfAbsent = () => request("PUT", path, { ...headers, "if-none-match": "*" }, body);
    if (needsCondition) return putIfAbsent();
    const plain = await request("PUT", path, headers, body);
    if (plain.status !== 403 || parseFailure(plain).code !== "AccessDenied") return plain;
    const conditional = await putIfAbsent();
    if (conditional.status === 200) needsCondition = true;
    return conditional.status === 200 || parseFailure(conditional).isTransient ? conditional : plain;
  };
}

/** An incomplete listing is an error: retention would otherwise delete objects whose manifests it did not see. */
function parseListPage(result: unknown, body: Buffer, token: string): ListPage {
  if (!body.includes("</ListBucketResult>")) throw new RheaError("UNAVAILABLE", "the listing is truncated");
  const isTruncated = childText(result, "IsTruncated").trim() === "true";
  const nextToken = isTruncated ? childText(result, "NextContinuationToken") : "";
  if (isTruncated && (nextToken === "" || nextToken === token)) {
    throw new RheaError(
      "VERSION_UNSUPPORTED",
      "the server gave no new continuation token: it must support ListObjectsV2",
    );
  }
  const objects = ((child(result, "Contents") ?? []) as unknown[]).map((entry) => ({
    key: Buffer.from(childText(entry, "Key")),
    bytes: Number(childText(entry, "Size")),
  }));
  return { objects, nextToken };
}

/** A 404 alone may also mean a missing bucket or a wrong endpoint. */
function isMissingKey(response: HttpResponse): boolean {
  return response.status === 404 && parseFailure(response).code === "NoSuchKey";
}

function hasVersion({ headers }: HttpResponse): boolean {
  return (headers["x-amz-version-id"] ?? "null") !== "null";
}

export function s3ObjectStore({ bucket, prefix: root }: S3Location, options: S3Options): ObjectStore {
  const location = `s3://${bucket}/${root}`.slice(0, -1);
  const region = resolveRegion(options);
  const request = signedSender(bucket, options);
  const upload = uploader(request, options);
  // Learned from responses, because asking for the bucket's versioning needs another permission.
  let isVersioned = false;
  let keepsVersions = false;
  // Each concurrent request listens to the signal.
  if (options.signal) setMaxListeners(Infinity, options.signal);

  async function withPath<T>(verb: string, name: string, attempt: (path: string) => Promise<T>): Promise<T> {
    checkObjectName(name);
    const path = `/${root}${name}`.split("/").map(uriEncode).join("/");
    return withRetries(`${verb} ${location}/${name}`, options, () => attempt(path));
  }

  async function listPage(prefix: string, token: string): Promise<ListPage> {
    const continuation = token === "" ? "" : `&continuation-token=${uriEncode(token)}`;
    const response = await request("GET", `?list-type=2&prefix=${uriEncode(root + prefix)}${continuation}`);
    const result = response.status === 200 ? child(parseXml(response.body), "ListBucketResult") : undefined;
    if (result === undefined) throw s3Error(response, region, "s3:ListBucket");
    return parseListPage(result, response.body, token);
  }

  return {
    location,
    keepsDeletedVersions: () => keepsVersions,
    put: (name, body) =>
      withPath("write", name, async (path) => {
        const response = await upload(path, body);
        isVersioned ||= hasVersion(response);
        // A web console on the wrong port may answer 200 to everything, but with a page and no ETag.
        const isStored = response.status === 200 && response.headers.etag !== undefined;
        if (!isStored) throw s3Error(response, region, "s3:PutObject, with any encryption that the bucket demands");
      }),
    get: (name) =>
      withPath("read", name, async (path) => {
        const response = await request("GET", path);
        isVersioned ||= hasVersion(response);
        if (response.status === 200) return response.body;
        if (isMissingKey(response)) return undefined;
        throw s3Error(response, region, "s3:GetObject and s3:ListBucket");
      }),
    async *list(prefix) {
      const objects: ListPage["objects"] = [];
      let token = "";
      do {
        const page = await withRetries(`list ${location}`, options, () => listPage(prefix, token));
        objects.push(...page.objects);
        token = page.nextToken;
      } while (token !== "");
      // Not every server lists in key order. Names that end with a slash are the folders of web consoles.
      for (const { key, bytes } of objects.sort((a, b) => a.key.compare(b.key))) {
        const name = key.toString();
        if (name.startsWith(root + prefix) && !name.endsWith("/")) yield { name: name.slice(root.length), bytes };
      }
    },
    delete: (name) =>
      withPath("delete", name, async (path) => {
        keepsVersions = isVersioned && !(await deleteVersions(request, path, region));
        if (isVersioned && !keepsVersions) return;
        const response = await request("DELETE", path);
        if (response.status >= 300 && !isMissingKey(response)) throw s3Error(response, region, "s3:DeleteObject");
      }),
  };
}
