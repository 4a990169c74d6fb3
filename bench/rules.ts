/** `npm run bench -- rules`: puts under a rule beside puts of the same values without one, in interleaved pairs. */
import { parseArgs } from "node:util";
import { runLoad } from "@rhea/cli/load";
import { policyCallsOf } from "@rhea/proto";
import { measure, withCluster, type LocalSubject } from "./kv/subject.js";
import { number, say, sayMachine, spread, wholeNumber } from "./report.js";

const { values: flags } = parseArgs({
  options: { rounds: { type: "string", default: "9" }, seconds: { type: "string", default: "2" } },
});
const [rounds, seconds] = [wholeNumber("rounds", flags.rounds), wholeNumber("seconds", flags.seconds)];

const FLAG = {
  type: "object",
  required: ["percent"],
  additionalProperties: false,
  properties: { percent: { type: "integer", minimum: 0, maximum: 100 }, owner: { type: "string", maxLength: 100 } },
};
/** Of 100 characters, which do not compress. */
const text = (): string => crypto.getRandomValues(new Uint8Array(75)).toBase64();
/** About 100 bytes as JSON. */
const flag = (at: number) => ({ percent: at % 100, owner: text().slice(0, 75) });

interface Workload {
  readonly title: string;
  readonly schema: object;
  readonly value: (at: number) => string;
  readonly keys: number;
  readonly outstanding: number;
}

const SMALL = { keys: 10_000, outstanding: 256 };
const WORKLOADS: readonly Workload[] = [
  { title: "a string of 100 bytes", schema: { type: "string", maxLength: 100 }, value: text, ...SMALL },
  { title: "an object of 100 bytes", schema: FLAG, value: (at) => JSON.stringify(flag(at)), ...SMALL },
  {
    title: "a list of 100 KiB",
    schema: { type: "array", items: FLAG },
    value: () => JSON.stringify(Array.from({ length: 1_014 }, (_, at) => flag(at))),
    keys: 20,
    outstanding: 1,
  },
];

async function compare(subject: LocalSubject, name: string, workload: Workload): Promise<void> {
  const { title, schema, value, keys, outstanding } = workload;
  const rules = [{ keys: "*", schema: JSON.stringify(schema) }];
  await policyCallsOf(subject.client).set({ prefix: `${name}/ruled/`, name, rules });
  const values = Array.from({ length: keys }, (_, at) => Buffer.from(value(at)));
  let next = 0;
  const putUnder = (folder: string) => () =>
    subject.client.put(`${name}/${folder}/${(++next * 7_919) % keys}`, values[next % keys] ?? "");
  const turn = (folder: string) => measure(subject, { outstanding, seconds }, putUnder(folder));
  for (const folder of ["ruled", "plain"]) await runLoad({ outstanding, seconds: 3 }, putUnder(folder));
  const pairs = [];
  while (pairs.length < rounds)
    if (pairs.length % 2 === 0) pairs.push({ ruled: await turn("ruled"), plain: await turn("plain") });
    else pairs.push({ plain: await turn("plain"), ruled: await turn("ruled") });
  const rates = spread(pairs.map(({ ruled, plain }) => ruled.perSecond / plain.perSecond));
  const cpu = spread(pairs.map(({ ruled, plain }) => ruled.cpuUs / plain.cpuUs));
  const added = spread(pairs.map(({ ruled, plain }) => ruled.cpuUs - plain.cpuUs));
  say(`${title}, under a rule to without: rate ${rates}, CPU per put ${cpu}, which is ${added} µs more`);
  say(`    last ${number(pairs.at(-1)?.ruled.perSecond ?? 0)} puts/s under the rule`);
}

sayMachine("rules");
await withCluster(async (subject) => {
  for (const [at, workload] of WORKLOADS.entries()) await compare(subject, `w${at}`, workload);
});
