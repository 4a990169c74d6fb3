/** The schemas that pydantic and zod generate guard a key, from a ConfigMap that `rheactl apply` reads. */
import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { promisify } from "node:util";
import type { RheaClient } from "@rhea/client";
import { z } from "zod";
import { PYTHON, hasClientTools, output } from "./harness/clients.js";
import { OperatedCluster, resource } from "./harness/local-cluster.js";
import { PROGRAMS } from "./harness/process.js";

const PYDANTIC_MODEL = `
import json
from datetime import datetime
from decimal import Decimal
from typing import Annotated, Literal
from pydantic import BaseModel, Field, HttpUrl, SecretStr

class Card(BaseModel):
    kind: Literal["card"]
    token: SecretStr

class Invoice(BaseModel):
    kind: Literal["invoice"]
    days: int = Field(le=90)

class Service(BaseModel, extra="forbid"):
    url: HttpUrl
    port: Annotated[int, Field(ge=1, le=65535)] | None = None
    since: datetime | None = None
    price: Annotated[Decimal, Field(multiple_of=0.01)] | None = None
    payment: Annotated[Card | Invoice, Field(discriminator="kind")] | None = None
    fallbacks: list["Service"] = []

print(json.dumps(Service.model_json_schema(), indent=2))
`;

const Service = z.strictObject({
  url: z.url(),
  host: z.hostname().optional(),
  owner: z.email().optional(),
  port: z.int().min(1).max(65_535).nullish(),
  since: z.iso.datetime().optional(),
  price: z.number().multipleOf(0.01).optional(),
  payment: z
    .discriminatedUnion("kind", [
      z.object({ kind: z.literal("card"), token: z.string() }),
      z.object({ kind: z.literal("invoice"), days: z.int().max(90) }),
    ])
    .optional(),
  get fallbacks(): z.ZodType {
    return z.array(Service).optional();
  },
});

const url = "http://billing:8080/";
const GOOD = { url, since: "2027-01-09T15:00:00Z", price: 19.99, fallbacks: [{ url, port: 80 }] };
const BAD: readonly (readonly [object, RegExp])[] = [
  [{ url: "billing 8080" }, /\/url must have the format "uri"$/],
  [{ fallbacks: [{ url, port: 70_000 }] }, /\/fallbacks\/0\/port must be <= 65535$/],
  [{ since: "tomorrow" }, /\/since must/],
  [{ price: 0.005 }, /\/price must be a multiple of 0.01$/],
  [{ payment: { kind: "invoice", days: 91 } }, /\/payment\/days must be <= 90$/],
  [{ prot: 80 }, /\/prot is not allowed$/],
];

describe("a generated schema guards a key", function () {
  this.timeout(60_000);
  const local = new OperatedCluster();
  let kv: RheaClient;

  before(async () => {
    local.write(
      resource("RheaCluster", "demo", { pd: { replicas: 1 }, stores: { replicas: 1 }, regions: { replicas: 1 } }),
    );
    kv = await local.start();
  });
  after(() => local.close());

  async function expectGuard(name: string, schema: string): Promise<void> {
    const values = [{ keys: "*", schemaFrom: { configMapKeyRef: { name, key: "schema.json" } } }];
    const input = [
      resource("RheaData", name, { clusterName: "demo", prefix: `${name}/`, values }),
      { apiVersion: "v1", kind: "ConfigMap", metadata: { name }, data: { "schema.json": schema } },
    ];
    // Not synchronous, because the cluster's operator runs in this process.
    const applied = promisify(execFile)(process.execPath, [
      PROGRAMS.rheactl,
      "--data-dir",
      local.operator.dataDir,
      "apply",
      "-f",
      "-",
    ]);
    applied.child.stdin?.end(input.map((each) => JSON.stringify(each)).join("\n---\n"));
    assert.equal((await applied).stderr, "");
    await kv.put(`${name}/web`, JSON.stringify(GOOD));
    for (const [change, message] of BAD)
      await assert.rejects(kv.put(`${name}/web`, JSON.stringify({ ...GOOD, ...change })), {
        code: "POLICY_VIOLATION",
        message,
      });
  }

  for (const target of ["draft-2020-12", "draft-07"] as const)
    it(`from zod, in ${target}`, () => expectGuard(target, JSON.stringify(z.toJSONSchema(Service, { target }))));

  it("from pydantic (needs Go and .ci/install python-client)", async function () {
    if (!hasClientTools()) this.skip();
    await expectGuard("pydantic", await output([PYTHON, "-c", PYDANTIC_MODEL], local.folder));
  });
});
