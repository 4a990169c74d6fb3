import { hasSeaweedFs, startSeaweedFs } from "@rhea/testkit";
import { HOST_ADDRESS, needsNodes } from "./nodes.js";
import { note } from "./notes.js";

export type S3Server = Awaited<ReturnType<typeof startSeaweedFs>>;

/** Starts an S3 server that pods can reach, or skips the suite if that is not possible. The caller closes it. */
export function startS3(context: Mocha.Context): Promise<S3Server> {
  needsNodes(context);
  if (!hasSeaweedFs()) {
    note("skipped", "SeaweedFS's program weed is not on the PATH");
    context.skip();
  }
  return startSeaweedFs({ host: HOST_ADDRESS });
}
