/**
 * Records the administrative calls that a store or PD member serves. `memberNet` records those that its role check
 * refuses.
 */
import { RheaError, auditActorOf } from "@rhea/common";
import type { AuditLog, AuditResult, Net, RpcServer } from "@rhea/common";
import { KvMethods } from "@rhea/proto";
import { resultOfFailure } from "./failures.js";
import { METHOD_RULES } from "./methods.js";

/** Returns a network whose servers are audited, or `net` itself without a log. */
export function auditedNet(net: Net, log: AuditLog | undefined): Net {
  if (log === undefined) return net;
  return {
    connect: (address) => net.connect(address),
    createServer: (rules) => auditedServer(net.createServer(rules), log),
  };
}

function auditedServer(server: RpcServer, log: AuditLog): RpcServer {
  return {
    unary: (method, handler) =>
      server.unary(method, async (request, context) => {
        const record = (result: AuditResult | undefined): void => {
          if (result === undefined) return;
          const target = METHOD_RULES.get(method.path)?.(request);
          if (target === undefined && result.outcome !== "denied") return;
          const operation = method.path.replace("/rhea.", "");
          log.record({ api: "native", ...auditActorOf(context), operation, ...target, ...result });
        };
        try {
          const response = await handler(request, context);
          record({ outcome: "ok" });
          return response;
        } catch (error) {
          record(resultOfFailure(RheaError.from(error)));
          throw error;
        }
      }),
    stream: (method, handler) =>
      server.stream(method, (stream) => {
        if (method.path === KvMethods.KeptRows.path)
          log.record({ api: "native", ...auditActorOf(stream), operation: "Kv/KeptRows", read: true, outcome: "ok" });
        handler(stream);
      }),
    trustGuests: (authorities) => server.trustGuests?.(authorities),
    listen: (address) => server.listen(address),
    close: (graceMs) => server.close(graceMs),
  };
}
