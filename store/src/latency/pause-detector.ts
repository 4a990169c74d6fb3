/**
 * Notices an event loop that is blocked again and again, each time for long enough to lose leadership. The probes'
 * medians cannot, because a pause of any length is one sample. Pure.
 */

/** Pauses that are further apart count as unrelated. */
const MAX_GAP_MS = 120_000;
/** Long enough for PD to see it, however short the gap. */
const MIN_REPORT_MS = 5_000;

export class PauseDetector {
  readonly #minPauseMs: number;
  #last = { endMs: -Infinity, pauseMs: 0 };
  #recursUntilMs = -Infinity;

  /** `minPauseMs`: the election timeout. */
  constructor(minPauseMs: number) {
    this.#minPauseMs = minPauseMs;
  }

  /** Records a timer that has fired `lateMs` late. */
  onTimer(lateMs: number, nowMs: number): void {
    if (lateMs < this.#minPauseMs) return;
    const gapMs = nowMs - lateMs - this.#last.endMs;
    if (gapMs <= MAX_GAP_MS) this.#recursUntilMs = Math.max(this.#recursUntilMs, nowMs + 2 * gapMs + MIN_REPORT_MS);
    this.#last = { endMs: nowMs, pauseMs: lateMs };
  }

  /** The length of the last pause while another is expected, which is for twice the gap between them. Otherwise 0. */
  recurringPauseMs(nowMs: number): number {
    return nowMs < this.#recursUntilMs ? Math.round(this.#last.pauseMs) : 0;
  }
}
