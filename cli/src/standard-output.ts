/** Standard output on which a failed write fails the command. */
import { fstatSync, writeFileSync } from "node:fs";
import { Writable } from "node:stream";
import { fail } from "./command-line.js";
import { outputError } from "./output-error.js";

/**
 * Returns this process's standard output. From now on a failed write ends the process, with an error unless the reader
 * has left.
 */
export function standardOutput(): Writable {
  const exit = (cause: unknown): never => {
    // A reader that has seen enough (`rheactl scan | head`) is no error.
    if ((cause as NodeJS.ErrnoException).code === "EPIPE") process.exit(0);
    process.exit(fail(process, outputError("standard output", cause), process.argv.slice(2)));
  };
  const { fd } = process.stdout.on("error", exit);
  if (!fstatSync(fd).isFile()) return process.stdout;
  // On a file, process.stdout ignores a short write, so a disk that fills during the last write would go unnoticed.
  return new Writable({
    write(chunk: Buffer, _encoding, done) {
      try {
        writeFileSync(fd, chunk);
      } catch (cause) {
        exit(cause);
      }
      done();
    },
  });
}
