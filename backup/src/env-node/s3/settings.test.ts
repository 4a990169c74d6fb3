import assert from "node:assert/strict";
import { bucketUrl, encryptionParameters } from "./settings.js";

describe("server-side encryption", () => {
  it("uses KMS if there is a key id", () => {
    assert.deepEqual(encryptionParameters({}), {});
    assert.deepEqual(encryptionParameters({ s3SseKmsKeyId: "alias/a" }), {
      ServerSideEncryption: "aws:kms",
      SSEKMSKeyId: "alias/a",
    });
  });

  it("refuses invalid and conflicting settings", () => {
    for (const settings of [{ s3Sse: "kms" }, { s3Sse: "AES256", s3SseKmsKeyId: "a" }, { s3SseKmsKeyId: "a\n" }])
      assert.throws(() => encryptionParameters(settings), { code: "INVALID_CONFIG", message: /--s3-sse/ });
  });
});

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

  it("follows the addressing style", () => {
    const virtual = { s3AddressingStyle: "virtual", s3Endpoint: "https://oss.example:8443/" };
    assert.equal(bucketUrl("b", virtual), "https://b.oss.example:8443");
    assert.equal(bucketUrl("b", { s3AddressingStyle: "path" }), "https://s3.us-east-1.amazonaws.com/b");
    assert.throws(() => bucketUrl("B_1", virtual), /DNS name/);
    for (const s3Endpoint of ["http://127.0.0.1", "http://[::1]"])
      assert.throws(() => bucketUrl("b", { ...virtual, s3Endpoint }), /DNS name/);
    assert.throws(() => bucketUrl("b", { s3AddressingStyle: "dns" }), /expected one of path, virtual/);
  });

  it("needs a valid endpoint and region", () => {
    for (const s3Endpoint of ["", "host:9000", "http://", "http://a:b@host"])
      assert.throws(() => bucketUrl("b", { s3Endpoint }), /--s3-endpoint: expected/);
    assert.throws(() => bucketUrl("b", { s3Region: "EU (Ireland)" }), /S3 region/);
  });
});
