/** The border between a port and what serves it: one gRPC call as bytes. HTTP/2 streams are calls, and so are those that another store hands over. */
import type { Tenant } from "@rhea/common/admission";
import type { StatusResponse } from "@rhea/proto/etcd";
import type { KeyspaceRoute } from "@rhea/proto";

export const WATCH_PATH = "/etcdserverpb.Watch/Watch";
/** The store that has the connection makes a call of each renewal. */
export const KEEP_ALIVE_PATH = "/etcdserverpb.Lease/LeaseKeepAlive";

/** How a call ends: gRPC's code, 0 for success, and its text. */
export interface Status {
  readonly code: number;
  readonly message: string;
}

/** The call has done nothing, and no other on its connection will. The port has the client connect again: it may have a new certificate by now. */
export const DISTRUSTED: Status = { code: 14, message: "rhea: the keyspace no longer trusts this certificate's CA" };

const RESOURCE_EXHAUSTED = 8;
const NO_ROOM: Status = { code: 14, message: "rhea: the keyspace has no room for this call now: try again" };

/** Go's client gives a watch up for good if that, or the login before it, ends with RESOURCE_EXHAUSTED. After UNAVAILABLE it goes on. */
export const resumable = (path: string, status: Status): Status =>
  status.code === RESOURCE_EXHAUSTED && /\/(?:Watch|Authenticate)$/.test(path) ? NO_ROOM : status;

/** Before each gRPC message: whether it is compressed, and its length. */
export const PREFIX_BYTES = 5;

/** Like etcd, the port reads this much more than `maxRequestBytes`, so that a slightly larger request gets etcd's error instead of gRPC's. */
export const MESSAGE_OVERHEAD_BYTES = 512 << 10;

export const messageTooLarge = (bytes: number, maxBytes: number): Status => ({
  code: RESOURCE_EXHAUSTED,
  message: `grpc: received message larger than max (${bytes} vs. ${maxBytes})`,
});

/** The server's end of a call. */
export interface Call {
  /** Such as `/etcdserverpb.KV/Put`. */
  readonly path: string;
  /** The header `token`, else `authorization`; empty without both. */
  readonly token: string;
  /** The header `hasleader` is `true`. */
  readonly requiresLeader: boolean;
  /** From `grpc-timeout`; Infinity without it. The server keeps to it, the port does not. */
  readonly timeoutMs: number;
  /**
   * Sends the next bytes of the answers, in which the writer has put gRPC's five bytes before each message. They must not be changed afterwards. False: enough
   * is queued, wait for `onDrain`; they are taken all the same. Ignored once the call is over.
   */
  write(bytes: Uint8Array): boolean;
  /** Ends the call after what was written, which may stop in the middle of a message unless it is a success (the default). Later calls are ignored. */
  end(status?: Status): void;
  /** While held, the caller gets no more room to send. Requests that are on their way still come. */
  hold(isHeld: boolean): void;
}

/** What the server hears of a call: never from within `write` or `end`, and nothing after `end` or `onCancel`. */
export interface CallListener {
  /** One whole request, which may be kept. It shares little memory with anything else. */
  onMessage(request: Uint8Array): void;
  /** No more requests will come. */
  onEnd(): void;
  /** After `write` has returned false: there is room again. */
  onDrain(): void;
  /** The caller is gone. */
  onCancel(): void;
  /** A call that would go on for ever is to end with this status, and to go on elsewhere. */
  onLeave?(status: Status): void;
}

/** The answer to a plain GET. */
export interface Page {
  readonly httpStatus: number;
  /** Its `content-type`. */
  readonly type: string;
  readonly body: string;
}

/** Makes the page for a path with its query, perhaps at once. Returns what cancels that. */
export type Pages = (target: string, onPage: (page: Page) => void) => () => void;

/** The memory that a port holds for a keyspace's connections. It outlasts their calls if the answers are not read. */
export interface PortLoad {
  readonly bytes: number;
  /** Ends connections, the largest first. */
  shrinkTo(maxBytes: number): void;
}

/** A client's certificate. The client has proven that it has the key; nothing else was checked but that it is valid at this time. */
export interface ClientCertificate {
  /** Its issuer's common name. */
  readonly issuer: string;
  readonly commonName: string;
  /** OpenSSL's error code, if it rejected the chain. It verifies only where a port or server name selected the keyspace. */
  readonly chainError?: string | undefined;
  /** Whether this CA, in DER, is valid now and has signed the certificate: directly, or through the intermediates of a verified chain. */
  isSignedBy(authority: Uint8Array): boolean;
}

/** One connection's way into its keyspace. */
export interface Session {
  /** Lets the store measure and close the keyspace's connections under memory pressure. */
  onConnected?(load: PortLoad): void;
  /** For metrics: the port has refused a call instead of serving it. */
  onRefused?(path: string, status: Status): void;
  /** The keyspace's metrics in Prometheus' text format. Never rejects. */
  scrape?(status: StatusResponse, residentBytes: number): Promise<string>;
  readonly keyspace: string;
  /** Of the store that has the connection. */
  readonly storeId: number;
  /** The size limit for one gRPC message, which can change while the connection is open. */
  maxMessageBytes(): number;
  /** All that the port does for the connection runs on it. */
  readonly tenant: Pick<Tenant, "run">;
  /** Takes a call whose headers have come. May end it at once. Never throws. */
  serve(call: Call): CallListener;
}

/** That of a connection with a certificate. */
export interface CertifiedSession extends Session {
  /** True only if the keyspace is known to trust the certificate's CA no more. */
  isLockedOut(): Promise<boolean>;
}

/** What a port serves. */
export interface Authenticator {
  /** The CAs, in DER, against which the handshake verifies a keyspace's clients. */
  clientCas(keyspace: string): Promise<readonly Uint8Array[]>;
  /** For TLS. Without `keyspace`, the certificate's issuer names it. Rejects with PERMISSION_DENIED, or with another code if a retry may help. */
  admit(
    certificate: ClientCertificate | undefined,
    keyspace?: string,
    route?: Partial<KeyspaceRoute>,
  ): Promise<CertifiedSession>;
  /** For plaintext. Throws INVALID_ARGUMENT for an invalid keyspace name. */
  enter(keyspace: string, route?: Partial<KeyspaceRoute>): Session;
  /** A session that reaches no keyspace, and fails every call with `status`. */
  refuse(status: Status): Session;
}

/** Of a call with its token, beside its messages. A job that waits keeps as much, also when its call was cancelled. */
export const CALL_BYTES = 8 << 10;

/** Of a request that is kept as it came. */
export const weightOfRequest = ({ length }: Uint8Array): number => 512 + length;
