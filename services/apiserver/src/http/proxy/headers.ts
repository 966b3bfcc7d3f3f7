import type { IncomingHttpHeaders, OutgoingHttpHeaders } from "node:http";
import { offeredProtocols } from "../web-socket.ts";

/** Hop-by-hop headers (RFC 9110, section 7.6.1), which a proxy does not forward. `Expect` has been answered. */
const HOP_BY_HOP = [
  "connection",
  "expect",
  "http2-settings",
  "keep-alive",
  "proxy-authenticate",
  "proxy-authorization",
  "proxy-connection",
  "te",
  "trailer",
  "transfer-encoding",
  "upgrade",
];

/** Credentials of the caller, and headers in which authenticating proxies name a user. */
const CREDENTIALS = /^(?:authorization|trireme-fence|x-forwarded-client-cert|(?:impersonate|x-remote)-.*)$/;

/** CORS headers. A pod must not set them for the API's origin. */
const CORS = /^access-control-allow-(?:credentials|headers|methods|origin)$/;

/** The client's connection and the path that it requested. */
export interface Forwarded {
  readonly for: string;
  readonly host: string;
  readonly uri: string;
}

/** Returns the headers for the pod without the caller's credentials. */
export function requestHeaders(headers: IncomingHttpHeaders, forwarded: Forwarded): OutgoingHttpHeaders {
  const out = endToEnd(headers, (name) => !name.startsWith(":") && !CREDENTIALS.test(name));
  const protocols = offeredProtocols(headers);
  if (protocols.length > 0) out["sec-websocket-protocol"] = protocols.join(", ");
  else delete out["sec-websocket-protocol"];
  return {
    ...out,
    host: forwarded.host,
    "x-forwarded-for": [headers["x-forwarded-for"] ?? [], forwarded.for].flat().join(", "),
    "x-forwarded-host": forwarded.host,
    "x-forwarded-proto": "https",
    "x-forwarded-uri": forwarded.uri,
  };
}

/**
 * Returns the headers for the client. `prefix` is the path of the proxy, `hosts` are the names by which the client and
 * the proxy address the pod.
 */
export function responseHeaders(
  headers: IncomingHttpHeaders,
  prefix: string,
  hosts: readonly string[],
): OutgoingHttpHeaders {
  const out = endToEnd(headers, (name) => !CORS.test(name));
  if (headers.location !== undefined) out["location"] = proxiedLocation(headers.location, prefix, hosts);
  // Pages of pods have the origin of the API. The sandbox prevents their scripts from using it with the user's credentials.
  out["content-security-policy"] = [headers["content-security-policy"] ?? [], "sandbox"].flat().join(", ");
  return out;
}

/** Adds the prefix to a redirect within the pod. Returns relative ones, and those to other hosts, unchanged. */
function proxiedLocation(location: string, prefix: string, hosts: readonly string[]): string {
  const [, host, path = ""] = /^(?:(?:https?:)?\/\/([^/?#]*))?(.*)$/is.exec(location) ?? [];
  if (host !== undefined && !hosts.includes(host)) return location;
  if (host === undefined && !path.startsWith("/")) return location;
  const absolute = path.startsWith("/") ? path : `/${path}`;
  return absolute.startsWith(prefix) ? absolute : prefix + absolute;
}

function endToEnd(headers: IncomingHttpHeaders, isAllowed: (name: string) => boolean): OutgoingHttpHeaders {
  const named = (headers.connection ?? "").split(",").map((name) => name.trim().toLowerCase());
  const dropped = new Set([...HOP_BY_HOP, ...named]);
  // The receiver would read a body without its length as the next request.
  dropped.delete("content-length");
  return Object.fromEntries(Object.entries(headers).filter(([name]) => !dropped.has(name) && isAllowed(name)));
}
