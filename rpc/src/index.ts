/**
 * The network of real processes: gRPC, mutual TLS, authentication and per-caller limits. It implements `Net` of
 * `@rhea/common`, and knows no message type. Only process entry points, `env-node` folders and tests import it.
 */
export { grpcNet } from "./grpc/grpc-net.js";
export type { GrpcNetOptions } from "./grpc/grpc-net.js";
export { ClusterKey } from "./auth/cluster-key.js";
export { checkGuestAuthorities } from "./auth/guest-ca-check.js";
export { memberNet } from "./member-net.js";
export { startStatusServer } from "./status-server.js";
export type { StatusPage } from "./status-server.js";
export { CaFile, ISSUER_MARK, endorserLine, trustAnchorOf } from "./tls/ca-file.js";
export { endorse, endorsementOf, endorserIdOf, isEndorsedBy, issuedAtMs } from "./tls/endorsement.js";
export { FILTERED_TLS_1_2, isSignedBy } from "./tls/handshake-filter.js";
export { ConnectionLimit } from "./limits/connection-limit.js";
export { checkServerIdentity } from "./tls/server-identity.js";
export { checkChainLimits, parseUntrustedCertificate } from "./tls/certificate-limits.js";
export { throttleTlsReads } from "./tls/read-throttle.js";
export { TlsSource, certificateExpiries } from "./tls/tls-source.js";
export { setReadableHighWaterMark } from "./internals/node-streams.js";
export { FRAME, MAX_FRAME_BYTES, NATIVE_PATH, USER_HEADER, decodeFrame, encodeFrame } from "./relay/frames.js";
export { gatewayNet } from "./relay/gateway-net.js";
export { gatewayAddress } from "./relay/gateway-address.js";
export { TUNNEL_MESSAGE_BYTES, TUNNEL_PATH } from "./relay/frames.js";
