import type { ConfigOf } from "../config.js";

/** The configuration keys of the audit log, which all servers share. */
export const AUDIT_CONFIG = {
  "audit.enabled": {
    type: "boolean",
    default: false,
    doc: "write a JSON line for each write, bulk read, administrative call and refusal",
  },
  "audit.reads": { type: "boolean", default: false, doc: "also audit every other read of keys, and watches" },
  "audit.file": {
    type: "string",
    isPath: true,
    doc: "file of this process's audit log; default: standard output",
  },
  "audit.maxBytes": {
    type: "integer",
    min: 1_048_576,
    doc: "bytes of audit.file and its predecessor FILE.1 together; default: 256 MiB",
  },
} as const;

/** The values of {@link AUDIT_CONFIG}. */
export type AuditConfig = Partial<ConfigOf<typeof AUDIT_CONFIG>>;
