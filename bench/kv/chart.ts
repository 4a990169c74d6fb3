/** The chart: operations per second by calls outstanding, a panel per operation and a line per system. Pure. */
import { describeMachine, distinct, type Results, type Row } from "./results.js";

const WIDTH = 720;
const TOP = 32;
const BOTTOM = 222;
const LINE = 18;
const LEGEND_COLUMNS = 3;
/** Mid-tones on no background, for light and dark pages alike. */
const GREY = "#768390";
const COLORS = ["#2f81f7", "#db6d28", "#2da44e", "#a371f7", "#db61a2", "#1b9aaa", "#bf8700", "#e5534b"];

const escape = (text: string): string => text.replace(/[&<>]/g, (sign) => `&#${sign.charCodeAt(0)};`);
const label = (x: number, y: number, anchor: string, text: string): string =>
  `<text x="${x}" y="${y}" text-anchor="${anchor}">${escape(text)}</text>`;
const dot = (x: number, y: number, color: string): string => `<circle cx="${x}" cy="${y}" r="3.5" fill="${color}"/>`;
const colorOf = (i: number): string => COLORS[i % COLORS.length] ?? GREY;
const powerOf = ({ opsPerSec = 1 }: Row): number => Math.log10(opsPerSec);

/** All panels have the same logarithmic scale. */
function panel(rows: readonly Row[], op: string, left: number, right: number): string[] {
  const low = Math.floor(Math.min(...rows.map(powerOf)));
  const high = Math.max(low + 1, Math.ceil(Math.max(...rows.map(powerOf))));
  const steps = distinct(rows.map((row) => row.outstanding)).sort((a, b) => a - b);
  const x = (step: number) => Math.round(left + ((steps.indexOf(step) + 0.5) / steps.length) * (right - left));
  const y = (power: number) => Math.round(BOTTOM - ((power - low) / (high - low)) * (BOTTOM - TOP));
  const grid = Array.from({ length: high - low + 1 }, (_, i) => low + i).flatMap((power) => [
    `<path d="M${left} ${y(power)}H${right}" stroke="${GREY}" opacity="0.3"/>`,
    label(left - 6, y(power) + 4, "end", (10 ** power).toLocaleString("en-US", { notation: "compact" })),
  ]);
  const lines = distinct(rows.map((row) => row.peer)).flatMap((peer, i) => {
    const own = rows.filter((row) => row.op === op && row.peer === peer);
    const points = own.map((row) => [x(row.outstanding), y(powerOf(row))] as const);
    const line = `<polyline points="${points.join(" ")}" fill="none" stroke="${colorOf(i)}" stroke-width="2"/>`;
    return [line, ...points.map((point) => dot(...point, colorOf(i)))];
  });
  return [
    label((left + right) / 2, TOP - 14, "middle", `${op}: operations per second (log scale)`),
    ...grid,
    ...steps.map((step) => label(x(step), BOTTOM + LINE, "middle", String(step))),
    label((left + right) / 2, BOTTOM + 2 * LINE, "middle", "calls outstanding"),
    ...lines,
  ];
}

/** Returns an SVG document. */
export function renderChart(results: Results): string {
  const rows = results.rows.filter(({ opsPerSec = 0 }) => opsPerSec > 0);
  const ops = distinct(rows.map((row) => row.op));
  const peers = distinct(rows.map((row) => row.peer));
  const width = WIDTH / ops.length;
  const legendY = BOTTOM + 3.5 * LINE;
  const legend = peers.flatMap((peer, i) => {
    const [x, y] = [50 + (i % LEGEND_COLUMNS) * 220, legendY + Math.floor(i / LEGEND_COLUMNS) * LINE];
    return [dot(x, y - 4, colorOf(i)), label(x + 10, y, "start", peer)];
  });
  const height = legendY + (Math.ceil(peers.length / LEGEND_COLUMNS) + 1) * LINE;
  return [
    `<svg xmlns="http://www.w3.org/2000/svg" width="${WIDTH}" viewBox="0 0 ${WIDTH} ${height}" font-family="sans-serif" font-size="12" fill="${GREY}" role="img">`,
    "<title>Operations per second by calls outstanding</title>",
    ...ops.flatMap((op, i) => panel(rows, op, i * width + 46, (i + 1) * width - 14)),
    ...legend,
    label(WIDTH / 2, height - 10, "middle", describeMachine(results.machine)),
    "</svg>\n",
  ].join("\n");
}
