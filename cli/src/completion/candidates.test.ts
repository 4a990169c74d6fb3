import assert from "node:assert/strict";
import { Command } from "commander";
import { rheactl } from "../testing/command-run.js";
import { renderCandidates } from "./candidates.js";

async function complete(line: string): Promise<string> {
  const { out } = await rheactl(`__complete ${line}`);
  return out.replace(/\t.*/g, "").trimEnd().replaceAll("\n", " ");
}

describe("completion", () => {
  for (const [what, line, expected] of [
    ["commands", "cancel-", "cancel-drain cancel-operation :4"],
    ["commands of a group, after options with values", "--pd kept offline -o json log ", "verify dump help :4"],
    ["a command's options and the general ones", "scan --p", "--prefix --previous --pd --progress :4"],
    ["the options of watch", "watch --pre", "--prefix --previous :4"],
    ["the values of an option", "stores -o ", "table json yaml :4"],
    ["the values of an option after =", "bench --distribution=z", "--distribution=zipfian :4"],
    ["the values of an argument", "completion ", "bash zsh fish :4"],
    ["files for an option that takes one", "put a --file ", ":0"],
    ["files for an argument that is one", "import --if-absent ", ":0"],
    ["nothing for a key, even one named like a command", "get kept ", ":4"],
    ["nothing after an unknown command", "nonsense ", ":4"],
  ] as const) {
    it(`offers ${what}`, async () => assert.equal(await complete(line), expected));
  }

  it("knows a new command as soon as it is in the tree", () => {
    const program = new Command("program");
    program.command("brew <kind>").description("make tea").option("--cups <n>", "how many");
    assert.equal(renderCandidates(program, ["b"]), "brew\tmake tea\n:4\n");
    assert.equal(renderCandidates(program, ["brew", "green", "--c"]), "--cups\thow many\n:4\n");
  });
});
