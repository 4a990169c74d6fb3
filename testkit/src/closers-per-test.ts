import { Closers } from "@rhea/common";

/** For a `describe`. Closes what a test has added when it ends, also by a timeout. */
export function closersPerTest(): Closers {
  const closers = new Closers();
  afterEach(() => closers.close());
  return closers;
}
