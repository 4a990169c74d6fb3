/**
 * Detects a lost or replaced volume under a running process, by verifying its identity files every second and after a
 * disk error.
 */
import { isError } from "@rhea/common";
import type { RheaError, Scheduler, TimerHandle } from "@rhea/common";
import { diskError } from "../snapshot/disk-errors.js";

const INTERVAL_MS = 1_000;
/** A failed disk may not answer at all. */
const VERIFY_MS = 500;
const UNREADABLE = "the identity file cannot be read";

/** A running watch on the identity files, as returned by `watchIdentity`. */
export interface IdentityWatch {
  /**
   * Reports a fatal error. A disk error becomes DISK_LOST if the identity files are gone, because that needs a
   * different repair.
   */
  fail(error: RheaError): void;
  /** Stops polling. */
  close(): void;
}

/**
 * Starts polling `verify`, which returns the problem if there is one, and must not reject. At the first problem the
 * watch calls `onFatal` and stops.
 */
export function watchIdentity(
  verify: () => Promise<RheaError | undefined>,
  scheduler: Scheduler,
  onFatal: (error: RheaError) => void,
): IdentityWatch {
  let timer: TimerHandle | undefined;
  let isClosed = false;
  const schedulePoll = (): void => {
    timer = scheduler.setTimer(INTERVAL_MS, () => void poll());
  };
  const fail = (error: RheaError): void => {
    if (!isDiskError(error)) {
      onFatal(error);
      return;
    }
    const limit = new Promise<undefined>((resolve) => scheduler.setTimer(VERIFY_MS, () => resolve(undefined)));
    void Promise.race([verify(), limit]).then((found) => {
      // Keep the original error unless the disk is lost. That a failing disk cannot be read either adds nothing.
      onFatal(found?.code === "DISK_LOST" ? found : error);
    });
  };
  const poll = async (): Promise<void> => {
    const error = await verify();
    if (isClosed) return;
    if (error === undefined) schedulePoll();
    // The file may have vanished during this poll.
    else fail(error.code === "INTERNAL" && isDiskError(error) ? diskError(UNREADABLE, error.cause) : error);
  };
  schedulePoll();
  return {
    fail,
    close: () => {
      isClosed = true;
      timer?.cancel();
    },
  };
}

function isDiskError({ code, cause }: RheaError): boolean {
  return code === "DISK_FAILED" || (isError(cause) && "syscall" in cause);
}
