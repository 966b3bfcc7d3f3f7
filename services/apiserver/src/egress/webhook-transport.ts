import { lookup } from "node:dns";
import { once } from "node:events";
import { type ClientRequest, type IncomingMessage, request as httpRequest } from "node:http";
import { request as httpsRequest } from "node:https";
import { type LookupFunction, isIP } from "node:net";
import type { Duplex } from "node:stream";
import type { ConnectionOptions } from "node:tls";
import { type ConversionWebhook, type Resource, SERVICES, type Service, isUnicastIpv4, parseIpv4 } from "@trireme/api";
import { TriremeError, readAtMost } from "@trireme/base";
import type { ObjectStore } from "../registry/object-store.ts";
import { type Dialer, secure } from "./dialer.ts";
import type { Endpoints } from "./endpoints.ts";

/** Maximum response size, enough for a list of converted objects. */
const MAX_RESPONSE_BYTES = 16 * 1024 * 1024;

/** How to reach a webhook: a URL or Service reference, and a base64-encoded CA bundle. */
export type WebhookConfig = ConversionWebhook["config"];

export interface WebhookTransportParts {
  readonly objects: Pick<ObjectStore, "cachedOrFresh">;
  readonly endpoints: Pick<Endpoints, "ofService">;
  readonly dialer: Pick<Dialer, "dial">;
  /** The address on which this server listens. If it is loopback, its clients are local, and so may its webhooks be. */
  readonly ownAddress?: string | undefined;
}

/** Returns the URL of a webhook. For a Service it uses the DNS name, which the certificate must match. */
export function webhookUrl({ url = "", service }: WebhookConfig): URL {
  if (service === undefined) return new URL(url);
  const { name, namespace, port = 443, path = "" } = service;
  return new URL(`https://${name}.${namespace}.svc:${port}${path.startsWith("/") ? path : `/${path}`}`);
}

/**
 * Sends requests to admission and conversion webhooks. URLs are dialed directly, and Services through a node. API
 * aggregation also uses this class to connect to Services.
 */
export class WebhookTransport {
  private readonly parts: WebhookTransportParts;

  constructor(parts: WebhookTransportParts) {
    this.parts = parts;
  }

  /**
   * Posts JSON and returns the body of the response. `url` comes from {@link webhookUrl}, plus any query parameters.
   */
  async post({ caBundle, service }: WebhookConfig, url: URL, body: string, signal: AbortSignal): Promise<string> {
    const ca = caBundle === undefined || caBundle === "" ? undefined : Buffer.from(caBundle, "base64");
    const headers = {
      "content-type": "application/json",
      accept: "application/json",
      "content-length": Buffer.byteLength(body),
    };
    const options = { method: "POST", headers, signal };
    if (service === undefined) {
      const check = (address: string): void => checkAddress(address, this.parts.ownAddress);
      // Node.js skips the lookup for an IP address. A URL has an IPv6 address in brackets.
      if (isIP(url.hostname) !== 0 || url.hostname.startsWith("[")) check(url.hostname);
      return exchange(
        httpsRequest(url, { ...options, agent: false, lookup: checkedLookup(check), ...(ca && { ca }) }),
        body,
      );
    }
    const connection = await this.connect(service, { ...(ca && { ca }) }, signal);
    try {
      const path = url.pathname + url.search;
      const request = httpRequest({ ...options, host: url.hostname, path, createConnection: () => connection });
      return await exchange(request, body);
    } finally {
      connection.destroy();
    }
  }

  /** Opens a TLS connection to a Service. The certificate must be valid for the Service's DNS name. */
  async connect(
    { namespace, name, port = 443 }: NonNullable<WebhookConfig["service"]>,
    tls: ConnectionOptions,
    signal: AbortSignal,
  ): Promise<Duplex> {
    const { objects, endpoints, dialer } = this.parts;
    const found = await objects.cachedOrFresh({ resource: SERVICES as Resource, namespace, name });
    if (found === undefined) throw new TriremeError("NotFound", `service "${name}" not found`);
    const connection = await dialer.dial(endpoints.ofService(found.object as Service, String(port)), signal);
    const host = `${name}.${namespace}.svc`;
    return secure(connection, { ...tls, host, servername: host });
  }
}

/** Sends a request and returns the response body. Redirects are errors. */
async function exchange(request: ClientRequest, body: string): Promise<string> {
  // A timeout while reading the response also emits an error on the request, which must not go unhandled.
  request.on("error", () => undefined);
  request.end(body);
  const [response] = (await once(request, "response")) as [IncomingMessage];
  if (response.statusCode !== 200) {
    request.destroy();
    throw new TriremeError("BadGateway", `the server responded with status ${response.statusCode}`);
  }
  return (await readAtMost(response, MAX_RESPONSE_BYTES)).toString();
}

/** Rejects addresses that are local to this server, such as the cloud metadata service, to prevent SSRF. */
function checkAddress(address: string, ownAddress = ""): void {
  if (address.startsWith("127.") && ownAddress.startsWith("127.")) return;
  const ipv4 = parseIpv4(address);
  if (ipv4 === undefined || !isUnicastIpv4(ipv4))
    throw new TriremeError("BadRequest", `address not allowed: ${address}`);
}

function checkedLookup(check: (address: string) => void): LookupFunction {
  return (host, _options, done) =>
    lookup(host, { family: 4 }, (error, address) => {
      if (error !== null) return done(error, "", 4);
      try {
        check(address);
      } catch (thrown) {
        return done(thrown as Error, "", 4);
      }
      done(null, [{ address, family: 4 }], 4);
    });
}
