/**
 * What Rhea uses of the AWS SDK. Only `loadSdk` imports this module, and the build bundles it apart from the programs,
 * so a command that does not use S3 never reads it. It must import nothing of Rhea's, which the bundle would duplicate.
 */
import { S3 } from "@aws-sdk/client-s3";
import { fromHttp } from "@aws-sdk/credential-provider-http";
import { fromWebToken } from "@aws-sdk/credential-provider-web-identity";
import { buildQueryString } from "@smithy/core/protocols";

// No provider below uses instance metadata. This also rules out the SDK's other lookups, such as that of the region.
process.env["AWS_EC2_METADATA_DISABLED"] = "true";

export const sdk = { S3, buildQueryString, fromHttp, fromWebToken };
