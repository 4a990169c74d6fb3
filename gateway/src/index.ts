/** gateway: the HTTP API of the native keys, on the public client. The process is `rhea-gateway`. It keeps no data. */
export { BATCH_TYPE, parseBatch } from "./batch/format.js";
export { COMMON_RESPONSES, KEY_PARAMETER } from "./http/openapi.js";
export { PROBLEM, Problem, STATUSES } from "./http/problem.js";
export { createMetrics } from "./process/metrics.js";
export { ROUTES } from "./routes/index.js";
export { GATEWAY_CONFIG } from "./process/config.js";
export { startGateway } from "./process/start-gateway.js";
export { IDEMPOTENCY_HEADER } from "./http/idempotency.js";
