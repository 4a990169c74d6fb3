/** Messages as PD gets them: what a test does not name has the wire's default. */
import { AddOperationRequest, ListOperationsRequest, type AddOperationRequestInit } from "@rhea/proto";

/** Names the cluster of a virtual PD. */
export const header = { clusterId: 1 };

interface Codec<Init, Message> {
  encode(message: Init): { finish(): Uint8Array };
  decode(bytes: Uint8Array): Message;
}

export function overWire<Init, Message>(codec: Codec<Init, Message>, message: NoInfer<Init>): Message {
  return codec.decode(codec.encode(message).finish());
}

export function storeRequest({ storeId }: { readonly storeId: number }, force = false) {
  return { header, storeId, origin: "user", force };
}

export function operationRequest(request: AddOperationRequestInit): AddOperationRequest {
  return overWire(AddOperationRequest, { header, origin: "user", ...request });
}

export function listRequest(includeFinished = false): ListOperationsRequest {
  return overWire(ListOperationsRequest, { header, includeFinished });
}
