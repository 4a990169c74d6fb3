/** Objects under a prefix of an S3 bucket. All four calls are idempotent, so each can be retried. */
import { createHash } from "node:crypto";
import { setMaxListeners } from "node:events";
import type { ListObjectsV2Request, PutObjectOutput, S3 } from "@aws-sdk/client-s3";
import { RheaError, asBuffer } from "@rhea/common";
import { checkObjectName } from "../../objects/object-name.js";
import { folderIn, type ObjectInfo, type ObjectStore } from "../../objects/object-store.js";
import type { S3Location } from "../location.js";
import { lazyClient } from "./client.js";
import { deleteVersions, type ObjectAddress } from "./delete-versions.js";
import type { HttpOptions } from "./http.js";
import { finalFailure, parseFailure, s3Error } from "./response-errors.js";
import { withRetries, type RetryOptions } from "./retries.js";
import { encryptionParameters, resolveRegion, type S3Settings } from "./settings.js";

export type S3Options = S3Settings & HttpOptions & RetryOptions;

const PERMISSIONS = {
  write: "s3:PutObject, with any encryption that the bucket demands",
  read: "s3:GetObject and s3:ListBucket",
  list: "s3:ListBucket",
  delete: "s3:DeleteObject",
};
type Verb = keyof typeof PERMISSIONS;

interface ListPage {
  /** Keys are UTF-8: a string sliced from the response would keep all of it in memory. */
  readonly objects: { readonly key: Buffer; readonly bytes: number }[];
  readonly commonPrefixes: string[];
  /** Undefined on the last page. */
  readonly nextToken: string | undefined;
}

/**
 * Returns a function that makes one upload attempt. A write-once bucket policy denies uploads without `If-None-Match`,
 * and some servers reject that header, so it is sent only after a denial, and from then on if it helped.
 */
function uploader(options: S3Options): (s3: S3, object: ObjectAddress, body: Uint8Array) => Promise<PutObjectOutput> {
  const encryption = encryptionParameters(options);
  let needsCondition = false;
  return async (s3, object, body) => {
    // Buckets with Object Lock require this digest.
    const input = { ...object, ...encryption, Body: body, ContentMD5: createHash("md5").update(body).digest("base64") };
    const putIfAbsent = () => s3.putObject({ ...input, IfNoneMatch: "*" });
    if (needsCondition) return putIfAbsent();
    try {
      return await s3.putObject(input);
    } catch (denial) {
      if (parseFailure(denial)?.code !== "AccessDenied") throw denial;
      const conditional = await putIfAbsent().catch(finalFailure);
      if ("status" in conditional) throw denial;
      needsCondition = true;
      return conditional;
    }
  };
}

/** An incomplete listing is an error: retention would otherwise delete objects whose manifests it did not see. */
async function listPage(s3: S3, request: ListObjectsV2Request): Promise<ListPage> {
  const page = await s3.listObjectsV2(request);
  const objects = (page.Contents ?? []).map(({ Key = "", Size = 0 }) => ({ key: Buffer.from(Key), bytes: Size }));
  const commonPrefixes = (page.CommonPrefixes ?? []).map(({ Prefix = "" }) => Prefix);
  if (page.IsTruncated !== true) return { objects, commonPrefixes, nextToken: undefined };
  const nextToken = page.NextContinuationToken ?? "";
  if (nextToken !== "" && nextToken !== request.ContinuationToken) return { objects, commonPrefixes, nextToken };
  throw new RheaError(
    "VERSION_UNSUPPORTED",
    "the server gave no new continuation token: it must support ListObjectsV2",
  );
}

async function* objectsOf(pages: AsyncIterable<ListPage>, root: string, prefix: string): AsyncGenerator<ObjectInfo> {
  const objects: ListPage["objects"] = [];
  for await (const page of pages) objects.push(...page.objects);
  // Not every server lists in key order. Names that end with a slash are the folders of web consoles.
  for (const { key, bytes } of objects.sort((a, b) => a.key.compare(b.key))) {
    const name = key.toString();
    if (name.startsWith(root + prefix) && !name.endsWith("/")) yield { name: name.slice(root.length), bytes };
  }
}

/**
 * A server that ignores the delimiter would send every object, so only its first page is used. Later chains are then
 * found by their heads alone.
 */
async function foldersOf(pages: AsyncIterable<ListPage>, parent: string): Promise<string[]> {
  const folders = new Set<string>();
  for await (const { objects, commonPrefixes } of pages) {
    const keys = objects.map(({ key }) => key.toString());
    for (const name of [...commonPrefixes, ...keys]) folders.add(folderIn(parent, name));
    if (keys.some((key) => folderIn(parent, key) !== "" && !key.endsWith("/"))) break;
  }
  return [...folders].filter((folder) => folder !== "");
}

/** A 404 alone may also mean a missing bucket or a wrong endpoint. */
function ignoreMissingKey(thrown: unknown): undefined {
  if (parseFailure(thrown)?.code !== "NoSuchKey") throw thrown;
}

export function s3ObjectStore({ bucket, prefix: root }: S3Location, options: S3Options): ObjectStore {
  const location = `s3://${bucket}/${root}`.slice(0, -1);
  const client = lazyClient(bucket, options);
  const upload = uploader(options);
  // Learned from responses, because asking for the bucket's versioning needs another permission.
  let isVersioned: boolean | undefined;
  let keepsVersions = false;
  const noteVersion = (version = "null") => void (isVersioned ||= version !== "null");
  // Each concurrent request listens to the signal.
  if (options.signal) setMaxListeners(Infinity, options.signal);

  const call = <T>(verb: Verb, target: string, attempt: (s3: S3) => Promise<T>): Promise<T> =>
    withRetries(`${verb} ${target}`, options, async () =>
      attempt(await client()).catch((thrown: unknown) => {
        throw s3Error(thrown, resolveRegion(options), PERMISSIONS[verb]);
      }),
    );

  async function onObject<T>(verb: Verb, name: string, attempt: (s3: S3, at: ObjectAddress) => Promise<T>): Promise<T> {
    checkObjectName(name);
    return call(verb, `${location}/${name}`, (s3) => attempt(s3, { Bucket: bucket, Key: root + name }));
  }

  async function* pages(query: Pick<ListObjectsV2Request, "Prefix" | "Delimiter">): AsyncGenerator<ListPage> {
    let token: string | undefined;
    do {
      const request = { ...query, Bucket: bucket, ContinuationToken: token };
      const page = await call("list", location, (s3) => listPage(s3, request));
      yield page;
      token = page.nextToken;
    } while (token !== undefined);
  }

  return {
    location,
    keepsDeletedVersions: () => keepsVersions,
    put: (name, body) =>
      onObject("write", name, async (s3, object) => noteVersion((await upload(s3, object, body)).VersionId)),
    get: (name) =>
      onObject("read", name, async (s3, object) => {
        const output = await s3.getObject(object).catch(ignoreMissingKey);
        if (output?.Body === undefined) return undefined;
        noteVersion(output.VersionId);
        return asBuffer(await output.Body.transformToByteArray());
      }),
    list: (prefix) => objectsOf(pages({ Prefix: root + prefix }), root, prefix),
    folders: (parent) => foldersOf(pages({ Prefix: root + parent, Delimiter: "/" }), root + parent),
    delete: (name) =>
      onObject("delete", name, async (s3, object) => {
        if (isVersioned === undefined)
          await s3.headObject(object).then((head) => noteVersion(head.VersionId), finalFailure);
        const versions = isVersioned === true ? await deleteVersions(s3, object) : "unversioned";
        const output = versions === "deleted" ? undefined : await s3.deleteObject(object).catch(ignoreMissingKey);
        keepsVersions = versions === "denied" || (isVersioned === true && output?.DeleteMarker === true);
      }),
  };
}
