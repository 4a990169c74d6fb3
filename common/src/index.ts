/**
 * common: what every package of Rhea shares and nothing more: the error table, byte helpers, and the interfaces of the
 * injected environment (clock, timers, randomness, disk, network, logging). Imports nothing of ours.
 * The Node implementations are a separate entry, `@rhea/common/env-node`, used by process mains and tests only.
 */
export {
  ERROR_CODES,
  InvariantError,
  RheaError,
  invariant,
  isErrorCode,
  isWrongEndpoint,
  isUnknownCall,
  lostStore,
  unknownCall,
} from "./errors.js";
export type { ErrorCode, ErrorCodeRow, ErrorDetails, RegionDetail } from "./errors.js";
export {
  EMPTY_BYTES,
  asBuffer,
  assertSafeUint,
  compareBytes,
  fromLatin1,
  isInRange,
  prefixedLatin1,
  toLatin1,
} from "./bytes.js";
export { SLAB_BYTES, retainedCopy } from "./slab.js";
export { crc32, crc32OfLatin1 } from "./crc32.js";
export { jsonLine } from "./json-line.js";
export { SAME_ROLE, callerOf, callerUri, refusalOf, requireOwnName, whyRefused } from "./caller.js";
export type { Caller } from "./caller.js";
export { GATEWAY_URI, MAX_IDENTITY_BYTES, PERSON_ROLE, authorOf, isAuthor, matchesSubject } from "./logins.js";
export { APPLIER_NAME_START, personOf, personUri, serviceAccountSubject, subjectId, subjectProblem } from "./logins.js";
export type { GatewayOptions } from "./gateway-options.js";
export type { Identity, Subject } from "./logins.js";
export { Closers, withClosers } from "./closers.js";
export { clusterIdFrom, randomClusterId } from "./cluster-id.js";
export { deferred, type Deferred } from "./deferred.js";
export { TransientMap, TransientSet } from "./transient.js";
export {
  coversRange,
  intersection,
  overlaps,
  prefixEnd,
  prefixRange,
  subtractRanges,
  type KeyRange,
} from "./key-range.js";
export { GRPC_PREFIX_BYTES, MessageAssembler, withGrpcPrefix } from "./grpc-framing.js";
export { firstWhere } from "./first-where.js";
export { readWholeFile, replaceFile, sleep } from "./env.js";
export type { Clock, Disk, DiskFile, DiskStat, Environment, Rng, Scheduler, TimerHandle } from "./env.js";
export type {
  Net,
  RpcChannel,
  RpcContext,
  RpcMethod,
  RpcServer,
  RpcStream,
  ServerRules,
  StreamListener,
  TlsFiles,
} from "./net.js";
export { callOnce, isLoopbackAddress } from "./net.js";
export { MEMBER_ENVIRONMENT, memberEnvironmentOn } from "./member-environment.js";
export { MEMBER_CONFIG, RAFT_PORT_OFFSET, openMemberPorts } from "./member-ports.js";
export type { MemberPorts, PortsConfig } from "./member-ports.js";
export { createOrderedMap, type OrderedMap } from "./ordered-map.js";
export { RangeTree } from "./range-tree.js";
export { setBounded } from "./set-bounded.js";
export { TaskQueue, forEachConcurrently } from "./task-queue.js";
export { KeyedQueue } from "./keyed-queue.js";
export { Semaphore } from "./semaphore.js";
export { backoffMs, retry, type RetryPolicy } from "./retry.js";
export { TokenBucket } from "./token-bucket.js";
export { tlsFiles } from "./tls-files.js";
export { silentLogger } from "./logger.js";
export { rateLimitedLogger } from "./rate-limited-logger.js";
export { VERSION } from "./version.js";
export { canonicalJson } from "./canonical-json.js";
export { isError, isProgramError, isRangeError, systemErrorCode } from "./thrown.js";
export { fileAdvice, writeError } from "./write-error.js";
export type { LogLevel, Logger } from "./logger.js";
export { errorFromJson, errorToJson } from "./error-json.js";
export { errorFromWire, errorToWire, type WireError } from "./error-wire.js";
export { flagName, refuseFlagsAsValues } from "./config-flags.js";
export { checkConfig, envName, loadConfig } from "./config.js";
export type { ConfigKey, ConfigValue } from "./config-key.js";
export type { ConfigOf, ConfigSchema, ConfigSources } from "./config.js";
export { LONG_STEP_BYTES, scheduleLongStep, yieldBeforeLongStep } from "./long-step.js";
export { bareHost, joinAddress, portOfUrl, splitAddress, withPort } from "./address.js";
export { PEM_CERTIFICATE, countPemBlocks, decodePem, pemCertificates } from "./pem.js";
export { bytesText, durationText, keyText, quoteKey, renderTable, shellLine } from "./format.js";
export { fileError } from "./input/file-error.js";
export { parseYaml, type YamlDocument, type YamlIssue } from "./input/yaml.js";
export { renderYaml } from "./render-yaml.js";
export { decodeText, toUtf8Stream } from "./input/text.js";
export { parseDuration, parseSize } from "./input/units.js";
export { RowBlockWriter, decodeRowBlock, encodeRowBlock, type RowChange } from "./row-block.js";
export { DURATION_BOUNDS_MS, Durations, histogramFamily } from "./durations.js";
export { AUDIT_CONFIG } from "./audit/config.js";
export { auditActorOf, auditAddressOf } from "./audit/event.js";
export type { AuditActor, AuditCounts, AuditEvent, AuditLog, AuditResult, AuditTarget } from "./audit/event.js";
export { CERTIFICATE_EXPIRY } from "./certificate-expiry.js";
export type { CertificateExpiry } from "./certificate-expiry.js";
export { VERSION_RADIX, encodeVersion } from "./key-version.js";
export { TRACE_BYTES, traceAt, traceparentAt, writeTrace } from "./traceparent.js";
export { SLOW_CALL_MS, SlowCallLog, type SlowCallCounts } from "./slow-call-log.js";
export { credentialsDirOf, pdEndpointsOf, tokenLoginOf } from "./connection-variables.js";
