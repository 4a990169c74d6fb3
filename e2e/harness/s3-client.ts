import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { createServer } from "node:http";
import { promisify } from "node:util";
import { listenOnLoopback } from "@rhea/testkit";

/** Checks that an installed rheactl finds its bundle of the AWS SDK, and that the SDK prints no warning. */
export async function checkS3Client(rheactl: string): Promise<void> {
  const server = createServer((_request, response) =>
    response.writeHead(404).end("<Error><Code>NoSuchBucket</Code></Error>"),
  );
  const port = await listenOnLoopback(server);
  const env = {
    AWS_ENDPOINT_URL: `http://127.0.0.1:${port}`,
    AWS_ACCESS_KEY_ID: "id",
    AWS_SECRET_ACCESS_KEY: "secret",
    AWS_EC2_METADATA_DISABLED: "true",
    RHEA_CACHE_DIR: "",
  };
  const listing = promisify(execFile)(process.execPath, [rheactl, "backup", "list", "--from", "s3://bucket"], { env });
  await assert
    .rejects(listing, { stderr: /^error NOT_FOUND: .*bucket does not exist.*\n$/ })
    .finally(() => server.close());
}
