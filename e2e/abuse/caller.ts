/** An authenticated gRPC client that sends raw bytes. */
import { RheaError, type Net, type RpcChannel, type TlsFiles } from "@rhea/common";
import { grpcNet } from "@rhea/rpc";
import type { AnyMethod } from "./messages.js";

const TIMEOUT_MS = 30_000;

export class RawCaller {
  readonly #net: Net;
  readonly #channels = new Map<string, RpcChannel>();

  constructor(tls: TlsFiles) {
    this.#net = grpcNet({ tls });
  }

  /**
   * Resolves with the code of the refusal, or "ok". A stream gets the message twice: its first one may only count as a
   * greeting.
   */
  async send(address: string, method: AnyMethod, bytes: Uint8Array): Promise<string> {
    const channel = this.#channels.getOrInsertComputed(address, () => this.#net.connect(address));
    const raw = { ...method, encodeRequest: () => bytes };
    const codeOf = (error: unknown) => RheaError.from(error).code;
    if (method.kind === "unary") return channel.unary(raw, {}, { timeoutMs: TIMEOUT_MS }).then(() => "ok", codeOf);
    return new Promise((resolve) => {
      const stream = channel.stream(raw);
      let code = "ok";
      stream.listen({
        onMessage: ({ error }: { readonly error?: { readonly code: string } | null }) =>
          void (code = error?.code ?? code),
        onClose: (error) => resolve(error === undefined ? code : codeOf(error)),
      });
      stream.send({});
      stream.send({});
      stream.close();
    });
  }

  close(): void {
    for (const channel of this.#channels.values()) channel.close();
  }
}
