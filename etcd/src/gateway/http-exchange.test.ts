import assert from "node:assert/strict";
import { STATUS_CODES } from "node:http";
import { httpStatusOf, streamErrorLine } from "./http-exchange.js";

describe("an error on a JSON stream", () => {
  it("has the fields of etcd 3.4 and 3.6 for every gRPC code", () => {
    for (let code = 1; code <= 16; code++) {
      const status = { code, message: "why" };
      const httpCode = httpStatusOf(status);
      const text = STATUS_CODES[httpCode] ?? "Client Closed Request";
      const error = { ...status, grpc_code: code, http_code: httpCode, http_status: text };
      assert.deepEqual(JSON.parse(streamErrorLine(status)), { error });
    }
  });
});
