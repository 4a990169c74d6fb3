import assert from "node:assert/strict";
import { createRandom } from "@rhea/testkit";
import { parseKeyspaceRoutes } from "./keyspace-routes.js";

describe("keyspace routes", () => {
  it("knows which keyspaces have a port or server name", () => {
    const routes = parseKeyspaceRoutes(["a=2400"], ["b=etcd.test"]);
    assert.deepEqual([routes.has("a"), routes.has("b"), routes.has("c")], [true, true, false]);
    assert.ok(parseKeyspaceRoutes([], [], "etcd.test").has("c"));
  });

  it("prefer a listed server name, and take exactly one label before the domain", () => {
    const routes = parseKeyspaceRoutes([], ["a=b.etcd.test"], "etcd.test");
    const names = ["B.etcd.test.", "c.etcd.test", "c.d.etcd.test", "etcd.test", "c.xetcd.test", "_.etcd.test", ""];
    assert.deepEqual(names.map((name) => routes.keyspaceOf(name) ?? "-").join(""), "ac-----");
  });

  it("refuse malformed and ambiguous entries", () => {
    for (const ports of ["a", "a=0", "a=1e3", "A=1", "a=1=2", "a=1,a=2", "a=1,b=1"])
      assert.throws(() => parseKeyspaceRoutes(ports.split(","), []), /etcd.keyspacePorts/);
    for (const names of ["a", "a=127.0.0.1", "a=*.test", "a=h:1", "a=h,b=h"])
      assert.throws(() => parseKeyspaceRoutes([], names.split(",")), /etcd.serverNames/);
    assert.throws(() => parseKeyspaceRoutes([], [], ""), /etcd.keyspaceDomain/);
  });

  it("accept a random port entry only if it prints back the same", () => {
    const random = createRandom(1);
    for (let run = 0; run < 2_000; run++) {
      const text = Array.from({ length: random.int(7) }, () => random.pick("0 1 6 9 9 = - .".split(" "))).join("");
      const port = parseInt(text, 10);
      const parse = () => parseKeyspaceRoutes([`a=${text}`], []).ports.get("a");
      if (String(port) === text && port > 0 && port < 65_536) assert.equal(parse(), port);
      else assert.throws(parse, { code: "INVALID_CONFIG" });
    }
  });
});
