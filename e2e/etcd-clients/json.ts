/** A minimal client of etcd's JSON gateway. */
import assert from "node:assert/strict";

export const base64 = (text: string): string => Buffer.from(text).toString("base64");

/** A string is sent as it is. */
export function post(endpoint: string, path: string, body: object | string, init: RequestInit = {}): Promise<Response> {
  const text = typeof body === "string" ? body : JSON.stringify(body);
  return fetch(`http://${endpoint}/v3/${path}`, { method: "POST", body: text, ...init });
}

/** The response of a call that must succeed. */
export async function call(...request: Parameters<typeof post>): Promise<Record<string, unknown>> {
  const response = await post(...request);
  const text = await response.text();
  assert.equal(response.status, 200, text);
  return JSON.parse(text) as Record<string, unknown>;
}
