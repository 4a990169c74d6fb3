/** gateway: the HTTP API of the native keys, on the public client. The process is `rhea-gateway`. It keeps no data. */
export { GATEWAY_CONFIG } from "./process/config.js";
export { startGateway } from "./process/start-gateway.js";
