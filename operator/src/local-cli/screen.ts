import type { WriteStream } from "node:tty";

const SHOWN_EVENTS = 6;
const FALLBACK_COLUMNS = 120;
const FALLBACK_ROWS = 50;

/** The terminal output of `rhea` while it runs a local cluster. */
export interface Screen {
  /** Whether lines are redrawn in place: a terminal. */
  readonly isLive: boolean;
  /** Characters that fit in a line now. */
  columns(): number;
  /** Shows an event with a timestamp. */
  event(line: string): void;
  /** Shows lines instead of those drawn before. */
  draw(lines: readonly string[]): void;
  print(lines: readonly string[]): void;
  /** Stops redrawing, and leaves the last frame on the screen. */
  close(): void;
}

/** On a terminal, redraws the status with the latest events below it. Otherwise prints one line per event. */
export function createScreen(output: WriteStream): Screen {
  const isLive = output.isTTY;
  // A terminal that does not report its size says 0.
  const columnsNow = () => output.columns || FALLBACK_COLUMNS;
  const rowsNow = () => output.rows || FALLBACK_ROWS;
  const events: string[] = [];
  let frame: readonly string[] = [];
  let drawnRows = 0;
  let isClosed = false;

  const redraw = () => {
    if (isClosed || frame.length === 0) return;
    const [columns, rows] = [columnsNow(), rowsNow()];
    // The cursor needs the last row. A taller frame would scroll, and its first lines could not be erased.
    const lines = [...frame, "", ...events].flatMap((line) => line.split("\n")).slice(0, rows - 1);
    const up = drawnRows > 0 ? `\x1b[${drawnRows}F` : "";
    output.write(`${up}\x1b[0J${lines.map((line) => fit(line, columns)).join("\n")}\n`);
    drawnRows = lines.length;
  };
  return {
    isLive,
    columns: () => (isLive ? columnsNow() : Infinity),
    event(line) {
      const timestamped = `${new Date().toTimeString().slice(0, 8)} ${line}`;
      events.push(timestamped);
      if (events.length > SHOWN_EVENTS) events.shift();
      if (!isLive || frame.length === 0) output.write(`${timestamped}\n`);
      else redraw();
    },
    draw(lines) {
      frame = lines;
      if (isLive) redraw();
    },
    print: (lines) => void output.write(`${lines.join("\n")}\n`),
    close() {
      isClosed = true;
    },
  };
}

/** Truncates a line that would wrap, because redrawing counts rows. */
function fit(line: string, columns: number): string {
  return line.length <= columns ? line : `${line.slice(0, columns - 1)}…`;
}
