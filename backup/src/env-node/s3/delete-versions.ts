import { RheaError } from "@rhea/common";
import { parseFailure, s3Error } from "./response-errors.js";
import { uriEncode, type Sender } from "./signed-sender.js";
import { childText } from "./xml.js";

/**
 * Deletes an object's versions, newest first: in a versioned bucket, a plain DeleteObject only adds a delete marker.
 * Versions behind somebody else's delete marker stay. Returns false if the bucket does not allow deleting versions.
 * Throws OPERATION_REFUSED for a locked version, which thus stays visible until a later call can delete it.
 */
export async function deleteVersions(request: Sender, path: string, region: string): Promise<boolean> {
  const attempt = async (method: string, query = "") => {
    const response = await request(method, path + query);
    if (parseFailure(response).isTransient) throw s3Error(response, region, "s3:DeleteObjectVersion");
    return response;
  };
  for (let previous = ""; ;) {
    const { status, headers } = await attempt("HEAD");
    if (status !== 200) return status === 404;
    const lockedUntil = childText(headers, "x-amz-object-lock-retain-until-date");
    if (Date.parse(lockedUntil) > Date.now())
      throw new RheaError("OPERATION_REFUSED", `the object is locked until ${lockedUntil}`);
    // An object from before versioning was enabled has the version "null".
    const version = childText(headers, "x-amz-version-id") || "null";
    if (version === previous || (await attempt("DELETE", `?versionId=${uriEncode(version)}`)).status >= 300)
      return false;
    previous = version;
  }
}
