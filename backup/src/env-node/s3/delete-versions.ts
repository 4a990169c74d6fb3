import type { HeadObjectOutput, S3 } from "@aws-sdk/client-s3";
import { RheaError } from "@rhea/common";
import { finalFailure } from "./response-errors.js";

export interface ObjectAddress {
  readonly Bucket: string;
  readonly Key: string;
}

function checkUnlocked({ ObjectLockLegalHoldStatus: hold, ObjectLockRetainUntilDate: until }: HeadObjectOutput): void {
  if (hold === "ON") throw new RheaError("OPERATION_REFUSED", "the object is under a legal hold");
  if (until !== undefined && until.getTime() > Date.now())
    throw new RheaError("OPERATION_REFUSED", `the object is locked until ${until.toISOString()}`);
}

/**
 * Deletes an object's versions, newest first: in a versioned bucket, a plain DeleteObject only adds a delete marker.
 * Versions behind somebody else's delete marker stay. Unless the result is "deleted", the object is still there.
 * Throws OPERATION_REFUSED for a locked version, which thus stays visible until a later call can delete it.
 */
export async function deleteVersions(s3: S3, object: ObjectAddress): Promise<"deleted" | "denied" | "unversioned"> {
  for (let previous = ""; ;) {
    const head = await s3.headObject(object).catch(finalFailure);
    if ("status" in head) return head.status === 404 ? "deleted" : "denied";
    checkUnlocked(head);
    // An object from before versioning was enabled has the version "null".
    const version = head.VersionId ?? "null";
    if (version === previous) return "denied";
    const result = await s3.deleteObject({ ...object, VersionId: version }).catch(finalFailure);
    if ("status" in result) {
      // HeadObject omits locks that the credentials may not read, but the refusal may name them.
      if (/protected by object lock|WORM protected/i.test(result.summary))
        throw new RheaError("OPERATION_REFUSED", `the object is locked (${result.summary})`);
      // Cloudflare R2 has no versions, yet names one in its response to an upload.
      return head.VersionId === undefined || result.status === 501 ? "unversioned" : "denied";
    }
    previous = version;
  }
}
