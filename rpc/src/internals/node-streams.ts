/** Private fields and patched methods of Node's sockets and streams. */
import type { Socket } from "node:net";
import type { Duplex } from "node:stream";
import type { TLSSocket } from "node:tls";

/**
 * Bytes passed to the kernel, and bytes still queued. HTTP/2 writes to the native handle, so the public
 * `writableLength` misses its queue.
 */
export function writesOf(socket: Socket): { readonly sent: number; readonly unsent: number } {
  const { _handle: handle } = socket as { _handle?: { bytesWritten: number; writeQueueSize: number } | null };
  const unsent = handle?.writeQueueSize ?? 0;
  return { sent: (handle?.bytesWritten ?? 0) - unsent, unsent };
}

/**
 * The JavaScript stream that a TLS socket wraps. A server's events name only the TLS socket, which then has no address
 * to match it by.
 */
export function transportOf(socket: TLSSocket): Duplex {
  return (socket as unknown as { _handle: { _parentWrap: { stream: Duplex } } })._handle._parentWrap.stream;
}

/**
 * Prevents a remote crash. A certificate with a malformed extension makes Node destroy the socket while OpenSSL
 * continues the handshake, and the next data would raise an uncaught exception.
 */
export function dropDataOnceDestroyed(socket: TLSSocket): void {
  const handle = (socket as unknown as { _handle: { onread: (bytes: unknown) => unknown } | null })._handle;
  if (handle === null) return;
  const { onread } = handle;
  handle.onread = (bytes) => (socket.destroyed ? undefined : onread.call(handle, bytes));
}

/** Bounds what a paused TLS socket buffers. A TLS server's `highWaterMark` option applies only to its TCP sockets. */
export function setReadableHighWaterMark(socket: TLSSocket, bytes: number): void {
  (socket as unknown as { _readableState: { highWaterMark: number } })._readableState.highWaterMark = bytes;
}

/** Calls `listener` while `writableLength` still counts the unsent bytes. Node has reset it by the "close" event. */
export function beforeDestroy(stream: Duplex, listener: () => void): void {
  const destroy = stream.destroy.bind(stream);
  stream.destroy = (error) => {
    listener();
    return destroy(error);
  };
}
