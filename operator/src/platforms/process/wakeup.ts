/** A wait that can be ended early. */
export interface Wakeup {
  /** Ends the wait of now, or else the next one at once. */
  notify(): void;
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
