import { RheaError, isLoopbackAddress, type GatewayOptions } from "@rhea/common";

/** Returns the gateway's `host:port`. Throws INVALID_ARGUMENT. */
export function gatewayAddress({ url, user, tokenFile, certFile, keyFile }: GatewayOptions): string {
  if (url.includes("@"))
    throw new RheaError("INVALID_ARGUMENT", "a gateway's URL must not have a user name or password");
  const refuse = (why: string) => new RheaError("INVALID_ARGUMENT", `the gateway ${JSON.stringify(url)}: ${why}`);
  const parsed = URL.parse(url);
  if (parsed === null || !/^https?:$/.test(parsed.protocol) || parsed.search + parsed.hash !== "")
    throw refuse("expected a URL such as https://kv.example.com");
  const isPlainText = parsed.protocol === "http:";
  const address = `${parsed.hostname}:${parsed.port || (isPlainText ? 80 : 443)}`;
  if (isPlainText && !isLoopbackAddress(address)) throw refuse("use https for a gateway on another machine");
  if ((certFile === undefined) !== (keyFile === undefined)) throw refuse("give a certificate together with its key");
  if (certFile !== undefined && tokenFile !== undefined) throw refuse("give a token or a certificate, not both");
  if (user !== undefined && !/^[a-z\d.-]+$/.test(user))
    throw refuse(`${JSON.stringify(user)} is no user's name: that of a RheaUser is NAME.NAMESPACE`);
  return address;
}
