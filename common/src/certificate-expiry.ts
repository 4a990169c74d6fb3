/** The metric with which stores, PD members and gateways report when their TLS files expire. */

/** One series: its label values, and a Unix time in seconds. */
export type CertificateExpiry = readonly [labels: readonly [kind: "certificate" | "ca", file: string], seconds: number];

/** Each server puts its own prefix before the name. */
export const CERTIFICATE_EXPIRY = {
  name: "certificate_expiry_timestamp_seconds",
  help: "Unix time at which a loaded TLS file expires; kind is certificate or ca",
  labels: ["kind", "file"],
} as const;
