import { isRangeError } from "@rhea/common";

/** Whether an error of a read shows damage: bytes that fail a check, or a sector that the disk cannot read. */
export const isDamage = (error: unknown): error is Error =>
  (isRangeError(error) && !error.message.includes("allocation failed")) ||
  (error as NodeJS.ErrnoException).code === "EIO";
