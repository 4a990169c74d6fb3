/** The messages in the bodies of a batch (docs/internals/batches.md). */
import { invalid } from "../http/problem.js";

export const BATCH_TYPE = "application/vnd.rhea.batch";
const MAX_CALLS = 256;

/** Clients send a larger call alone, so that no other is refused with it. */
const LINE_BYTES = 256 << 10;
const LINE = /^([A-Z]+) (\/[!-~]*) (0|[1-9]\d{0,8})((?: [a-z-]+:[!-~]*)*)$/;
const LINE_FEED = 10;

/** One call of a batch. */
export interface Message {
  readonly method: string;
  readonly target: string;
  /** Each as `name:value`. */
  readonly fields: readonly string[];
  /** Shares the batch's memory. */
  readonly body: Buffer;
}

/** Throws INVALID_ARGUMENT. Messages never quote the body, which may hold values and lock handles. */
export function parseBatch(bytes: Buffer): Message[] {
  const messages: Message[] = [];
  for (let at = 0; at < bytes.length;) {
    if (messages.length === MAX_CALLS) throw invalid(`a batch has at most ${MAX_CALLS} calls`);
    const start = bytes.indexOf(LINE_FEED, at) + 1;
    const line = start === 0 || start - at > LINE_BYTES ? null : LINE.exec(bytes.toString("latin1", at, start - 1));
    if (line === null)
      throw invalid(`call ${messages.length} needs a line METHOD TARGET LENGTH of at most ${LINE_BYTES} bytes`);
    const [, method = "", target = "", length, fields = ""] = line;
    at = start + Number(length);
    if (at > bytes.length)
      throw invalid(`the batch ends ${at - bytes.length} bytes before its call ${messages.length}`);
    messages.push({
      method,
      target,
      fields: fields === "" ? [] : fields.slice(1).split(" "),
      body: bytes.subarray(start, at),
    });
  }
  return messages;
}

/** The result of the call at `index`. */
export interface Result {
  readonly index: number;
  readonly status: number;
  /** Each as ` name:value`. */
  readonly fields: string;
  readonly body: Buffer;
}

export function encodeResults(results: readonly Result[]): Buffer {
  const lines = results.map(({ index, status, fields, body }) => `${index} ${status} ${body.length}${fields}\n`);
  const size = results.reduce((sum, { body }, at) => sum + (lines[at]?.length ?? 0) + body.length, 0);
  const bytes = Buffer.allocUnsafe(size);
  let end = 0;
  for (const [at, { body }] of results.entries()) {
    end += bytes.write(lines[at] ?? "", end, "latin1");
    bytes.set(body, end);
    end += body.length;
  }
  return bytes;
}
