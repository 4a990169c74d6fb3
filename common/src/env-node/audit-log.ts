/** A process's audit log: a winston logger whose transport is a bounded queue before standard output or a file. */
import { createRequire } from "node:module";
import { Writable } from "node:stream";
import { setImmediate as nextTurn } from "node:timers/promises";
import type * as Winston from "winston";
import type { AuditConfig } from "../audit/config.js";
import type { AuditCounts, AuditEvent, AuditLog } from "../audit/event.js";
import { auditLine } from "../audit/line.js";
import { RheaError } from "../errors.js";
import type { Logger } from "../logger.js";
import { AuditQueue } from "./audit-queue.js";
import { fileSink, stdoutSink, type DataReserve } from "./audit-sinks.js";

const DEFAULT_MAX_BYTES = 256 << 20;
const FLUSH_MS = 2_000;

export interface ProcessAuditLog extends AuditLog {
  /** Always current. */
  readonly counts: AuditCounts;
  /** Call it after the servers have closed. Waits up to 2 s for the queued lines, and never rejects. */
  flush(): Promise<void>;
}

interface Options {
  /** The process's name, for each line. */
  readonly server: string;
  /** Gets a warning when lines are dropped. */
  readonly logger: Logger;
  readonly reserve?: DataReserve;
}

/** Undefined if auditing is off. Throws INVALID_CONFIG. */
export function openAuditLog(config: AuditConfig, { server, logger, reserve }: Options): ProcessAuditLog | undefined {
  const { "audit.enabled": isEnabled = false, "audit.file": file, "audit.maxBytes": maxBytes } = config;
  if (file === undefined && maxBytes !== undefined)
    throw new RheaError("INVALID_CONFIG", "audit.maxBytes needs audit.file: standard output is not rotated");
  if (!isEnabled && file !== undefined) throw new RheaError("INVALID_CONFIG", "audit.file needs audit.enabled");
  if (!isEnabled) return undefined;
  const sink = file === undefined ? stdoutSink() : fileSink(file, maxBytes ?? DEFAULT_MAX_BYTES, reserve);
  const queue = new AuditQueue(sink, logger);
  // It never applies backpressure, which would make winston buffer without limit.
  const stream = new Writable({
    decodeStrings: false,
    write: (line: string, _encoding, done) => {
      queue.push(line);
      done();
    },
  });
  const winston = createRequire(import.meta.url)("winston") as typeof Winston;
  const lines = winston.createLogger({
    format: winston.format.printf(({ event }) => auditLine(event as AuditEvent, server, Date.now())),
    // oxlint-disable-next-line typescript/no-unsafe-class-instance-assignment -- winston declares its transports twice
    transports: [new winston.transports.Stream({ stream, eol: "\n" })],
  });
  return {
    counts: queue.counts,
    record: (event) => void lines.log({ level: "info", message: "", event }),
    flush: async () => {
      // A new winston logger holds its lines until the next tick.
      await nextTurn();
      await queue.flush(FLUSH_MS);
    },
  };
}
