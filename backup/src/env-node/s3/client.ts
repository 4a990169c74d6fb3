/** Sets up the SDK's S3 client so that it also works with servers other than AWS. */
import type { S3 } from "@aws-sdk/client-s3";
import type { HttpRequest } from "@smithy/core/protocols";
import { clientConfig } from "./client-config.js";
import { credentialsProvider } from "./credentials.js";
import type { BufferedResponse, HttpOptions } from "./http.js";
import { loadSdk } from "./load-sdk.js";
import { bucketUrl, resolveRegion, type S3Settings } from "./settings.js";
import { trimResponse } from "./trim-response.js";

/**
 * A web console on the wrong port may answer 200 to everything, which the SDK takes for a stored object or an empty
 * listing.
 */
function isPlausible(command: string | undefined, { headers, bytes }: BufferedResponse): boolean {
  if (command === "PutObjectCommand") return headers["etag"] !== undefined;
  return command !== "ListObjectsV2Command" || bytes.includes("</ListBucketResult>");
}

function addMiddleware(client: S3): S3 {
  client.middlewareStack.add(
    (next, context) => async (args) => {
      const { headers, query } = args.request as HttpRequest;
      // The signed Content-MD5 covers the body. A second digest would double an upload's CPU time.
      headers["x-amz-content-sha256"] = "UNSIGNED-PAYLOAD";
      // The SDK names the operation in this parameter, which is not part of S3's API.
      delete query["x-id"];
      const result = await next(args);
      if (isPlausible(context.commandName, result.response as BufferedResponse)) return result;
      throw Object.assign(new Error("unexpected response"), { $response: result.response });
    },
    { step: "build" },
  );
  return client;
}

/** Checks the settings at once (INVALID_CONFIG), and loads the SDK when the result is first called. */
export function lazyClient(bucket: string, options: S3Settings & HttpOptions): () => Promise<S3> {
  const signingRegion = resolveRegion(options);
  const url = new URL(bucketUrl(bucket, options));
  const config = clientConfig(url, options);
  const credentials = credentialsProvider(options.env ?? {}, signingRegion, options);
  const authSchemes = [{ name: "sigv4", signingName: "s3", signingRegion, properties: {} }];
  const create = async (): Promise<S3> =>
    new (await loadSdk()).S3({
      ...config,
      credentials,
      requestHandler: {
        async handle(request: HttpRequest) {
          const { response } = await config.requestHandler.handle(request);
          return { response: trimResponse(response, "list-type" in request.query) };
        },
      },
      // The SDK's own rules ignore the addressing style for some bucket names, and refuse regions such as my_zone.
      endpointProvider: () => ({ url, properties: { authSchemes } }),
      // Not every server accepts the default CRC32 headers. Uploads have Content-MD5, and manifests have SHA-256.
      requestChecksumCalculation: "WHEN_REQUIRED",
      responseChecksumValidation: "WHEN_REQUIRED",
      expectContinueHeader: false,
      // This machine's clock takes part in dating restore points, so skew must be reported.
      disableClockSkewCorrection: true,
    });
  let client: Promise<S3> | undefined;
  return () => (client ??= create().then(addMiddleware));
}
