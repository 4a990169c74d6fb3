import assert from "node:assert/strict";
import { bucketUrl } from "./settings.js";

describe("the URL of a bucket", () => {
  it("is virtual-hosted on AWS, unless the name has dots", () => {
    assert.equal(bucketUrl("b", { env: { AWS_REGION: "eu-west-1" } }), "https://b.s3.eu-west-1.amazonaws.com");
    assert.equal(bucketUrl("a.b", {}), "https://s3.us-east-1.amazonaws.com/a.b");
  });

  it("comes from the flag, then the S3 variable, then the general one", () => {
    const env = { AWS_ENDPOINT_URL: "http://general", AWS_ENDPOINT_URL_S3: "http://s3/\n" };
    assert.equal(bucketUrl("b", { env, s3Endpoint: "https://[::1]:9000/base/" }), "https://[::1]:9000/base/b");
    assert.equal(bucketUrl("b", { env }), "http://s3/b");
    assert.equal(bucketUrl("b", { env: { ...env, AWS_ENDPOINT_URL_S3: "" } }), "http://general/b");
  });

  it("needs a valid endpoint and region", () => {
    for (const s3Endpoint of ["", "host:9000", "http://", "http://a:b@host"])
      assert.throws(() => bucketUrl("b", { s3Endpoint }), /--s3-endpoint: expected/);
    assert.throws(() => bucketUrl("b", { s3Region: "EU (Ireland)" }), /S3 region/);
  });
});
