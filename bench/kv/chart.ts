/** The chart: operations per second, as a group of bars for each load and a bar for each system. Pure. */
import { number } from "../report.js";
import { describeMachine, distinct, type Results, type Row } from "./results.js";

const WIDTH = 720;
const BARS = { left: 190, maxWidth: 450, height: 15 } as const;
const LINE = 20;
/** Mid-tones on no background, for light and dark pages alike. */
const GREY = "#768390";
const COLORS = ["#db6d28", "#2f81f7", "#2da44e", "#a371f7", "#db61a2", "#1b9aaa", "#bf8700", "#e5534b"];

const escape = (text: string): string => text.replace(/[&<>]/g, (sign) => `&#${sign.charCodeAt(0)};`);
const label = (x: number, text: string, attributes = ""): string =>
  `<text x="${x}" y="12"${attributes}>${escape(text)}</text>`;
const titleOf = ({ op, outstanding }: Row): string => `${op}s per second, ${outstanding} at a time`;

/** Each load has its own scale from zero, because their rates differ a hundredfold. */
function bars(rows: readonly Row[], peers: readonly string[]): string[] {
  const highest = Math.max(1, ...rows.map(({ opsPerSec = 0 }) => opsPerSec));
  return rows.map(({ peer, opsPerSec = 0 }) => {
    const width = Math.round((opsPerSec / highest) * BARS.maxWidth);
    const color = COLORS[peers.indexOf(peer) % COLORS.length] ?? GREY;
    const bar = `<rect x="${BARS.left}" width="${width}" height="${BARS.height}" fill="${color}"/>`;
    return label(BARS.left - 8, peer, ' text-anchor="end"') + bar + label(BARS.left + width + 8, number(opsPerSec));
  });
}

/** Returns an SVG document. */
export function renderChart(results: Results): string {
  const rows = results.rows.filter(({ opsPerSec }) => opsPerSec !== undefined);
  const peers = distinct(rows.map((row) => row.peer));
  const lines = distinct(rows.map(titleOf)).flatMap((title) => {
    const group = rows.filter((row) => titleOf(row) === title);
    return [label(BARS.left, title, ' font-weight="bold"'), ...bars(group, peers), ""];
  });
  lines.push(label(WIDTH / 2, describeMachine(results.machine), ' text-anchor="middle"'));
  return [
    `<svg xmlns="http://www.w3.org/2000/svg" width="${WIDTH}" viewBox="0 0 ${WIDTH} ${lines.length * LINE}" font-family="sans-serif" font-size="12" fill="${GREY}" role="img">`,
    "<title>Operations per second, by load and system</title>",
    ...lines.flatMap((line, i) => (line === "" ? [] : `<g transform="translate(0 ${i * LINE})">${line}</g>`)),
    "</svg>\n",
  ].join("\n");
}
