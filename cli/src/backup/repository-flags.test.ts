import assert from "node:assert/strict";
import { createHash } from "node:crypto";
import { writeFileSync } from "node:fs";
import { Command } from "commander";
import { folderPerTest } from "@rhea/testkit";
import { openRepositoryStorage, withRepositoryFlags } from "./repository-flags.js";

describe("the repository flags", () => {
  const at = folderPerTest();
  const open = (...args: string[]) =>
    openRepositoryStorage(
      { env: { AWS_REGION: "eu-west-1" } },
      at(),
      withRepositoryFlags(new Command()).parse(args, { from: "user" }).opts(),
    );

  it("encrypt with the key file, which must exist", async () => {
    await assert.rejects(open("--encryption-key-file", at("key")), /key cannot be read/);
    writeFileSync(at("key"), `${createHash("sha256").digest("hex")}\n`);
    const { codec } = await open("--encryption-key-file", at("key"));
    const plain = Buffer.alloc(1 << 20, "row");
    const stored = await codec.encode("a", plain);
    assert.ok(plain.equals(await codec.decode("a", stored)));
    await assert.rejects((await open()).codec.decode("a", stored), /--encryption-key-file/);
  });

  it("refuse S3 flags with a directory", async () => {
    for (const flag of ["--s3-endpoint", "--s3-region", "--s3-addressing-style", "--s3-proxy"])
      await assert.rejects(open(flag, "x"), new RegExp(`${flag} was given, but .* is a directory`));
  });
});
