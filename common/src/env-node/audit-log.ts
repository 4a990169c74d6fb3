/** A process's audit log. Lines go through a bounded queue to standard output or a file, so recording never waits. */
import type { AuditConfig } from "../audit/config.js";
import type { AuditCounts, AuditLog } from "../audit/event.js";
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
  const includesReads = config["audit.reads"] === true;
  if (!isEnabled && includesReads) throw new RheaError("INVALID_CONFIG", "audit.reads needs audit.enabled");
  if (!isEnabled) return undefined;
  const sink = file === undefined ? stdoutSink() : fileSink(file, maxBytes ?? DEFAULT_MAX_BYTES, reserve);
  const queue = new AuditQueue(sink, logger);
  return {
    counts: queue.counts,
    includesReads,
    record: (event) => queue.push(`${auditLine(event, server, Date.now())}\n`),
    flush: () => queue.flush(FLUSH_MS),
  };
}
