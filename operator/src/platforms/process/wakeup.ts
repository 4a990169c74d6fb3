/** An interruptible sleep, with which the local reconcile loop waits for its next iteration. */
export interface Wakeup {
  /** Ends the current wait, or else the next one. */
  notify(): void;
  /** Only one wait may be pending at a time. It consumes all notifications so far. */
  wait(timeoutMs: number): Promise<void>;
}

export function createWakeup(): Wakeup {
  let wake: (() => void) | undefined;
  let isNotified = false;
  return {
    notify: () => {
      isNotified = true;
      wake?.();
    },
    wait: (timeoutMs) =>
      new Promise((resolve) => {
        const timer = setTimeout(() => wake?.(), timeoutMs);
        wake = () => {
          clearTimeout(timer);
          wake = undefined;
          isNotified = false;
          resolve();
        };
        if (isNotified) wake();
      }),
  };
}
