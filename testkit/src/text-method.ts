import type { RpcMethod } from "@rhea/common";

const encode = (text: string) => Buffer.from(text);

function decode(bytes: Uint8Array): string {
  const text = Buffer.from(bytes).toString();
  if (text === "garbage") throw new Error("cannot read this");
  return text;
}

/** A method whose messages are text. The text `garbage` can be sent, but not read. Tests only. */
export function textMethod(name: string, kind: "unary" | "stream"): RpcMethod<string, string, string, string> {
  const codec = { encodeRequest: encode, decodeRequest: decode, encodeResponse: encode, decodeResponse: decode };
  return { path: `/test.T/${name}`, kind, ...codec };
}
