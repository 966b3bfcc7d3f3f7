import type { IncomingHttpHeaders, OutgoingHttpHeaders } from "node:http";
import { offeredProtocols } from "../web-socket.ts";

/** Hop-by-hop headers (RFC 9110, section 7.6.1), which a proxy does not forward. `Expect` is already handled. */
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

/** Matches headers that carry credentials or assert a user's identity. */
const CREDENTIALS = /^(?:authorization|trireme-fence|x-forwarded-client-cert|(?:impersonate|x-remote)-.*)$/;

/** CORS headers. A pod must not set them for the API's origin. */
const CORS = /^access-control-allow-(?:credentials|headers|methods|origin)$/;

/** Values for the `X-Forwarded-*` headers. */
export interface Forwarded {
  readonly for: string;
  readonly host: string;
  readonly uri: string;
}

/** Returns the headers to send to the backend, with the caller's credentials removed. */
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
 * Returns the response headers to send to the client. Redirects to any of `hosts` are rewritten to go through the proxy
 * path `prefix`.
 */
export function responseHeaders(
  headers: IncomingHttpHeaders,
  prefix: string,
  hosts: readonly string[],
): OutgoingHttpHeaders {
  const out = endToEnd(headers, (name) => !CORS.test(name));
  if (headers.location !== undefined) out["location"] = proxiedLocation(headers.location, prefix, hosts);
  // Proxied pages share the API's origin. Sandbox them so that their scripts cannot use the user's credentials.
  out["content-security-policy"] = [headers["content-security-policy"] ?? [], "sandbox"].flat().join(", ");
  return out;
}

/** Adds the proxy prefix to a redirect location. Relative and cross-host redirects are left unchanged. */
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
  // Always keep Content-Length, or the receiver would parse the body as the next request (request smuggling).
  dropped.delete("content-length");
  return Object.fromEntries(Object.entries(headers).filter(([name]) => !dropped.has(name) && isAllowed(name)));
}
