/** `@rhea/raft/common`: what users of the library need of `@rhea/common`, which is not installed by itself. */
export { ERROR_CODES, InvariantError, RheaError, silentLogger } from "@rhea/common";
export type { Clock, Disk, DiskFile, ErrorCode, ErrorDetails, Logger, Rng, Scheduler, TlsFiles } from "@rhea/common";
export type { Net, RpcChannel, RpcContext, RpcMethod, RpcServer, RpcStream } from "@rhea/common";
export { adaptLogger, createLogger, nodeClock, nodeDisk, nodeRng, nodeScheduler, runMain } from "@rhea/common/env-node";
export { grpcNet } from "@rhea/rpc";
export type { Caller, DiskStat, ServerRules, StreamListener, TimerHandle } from "@rhea/common";
export type { LevelLogger, MainContext, ProcessLogger } from "@rhea/common/env-node";
export type { ClusterKey, GrpcNetOptions } from "@rhea/rpc";
