import type { OutgoingHttpHeaders } from "node:http";
import type { Duplex } from "node:stream";
import { APISERVICES, type APIService, type DiscoveredVersion, type Resource, type ServedGroups } from "@trireme/api";
import { withVersions } from "@trireme/api-machinery";
import { TriremeError, errorFrom } from "@trireme/base";
import type { AccessControl } from "../../pipeline/access-control.ts";
import type { WebhookTransport } from "../../egress/webhook-transport.ts";
import type { User } from "../../request/user.ts";
import type { WatchCache } from "../../storage/watch-cache.ts";
import type { Exchange } from "../exchange.ts";
import { forwardRequest } from "../proxy/forward.ts";
import type { ProxyCertificate } from "./proxy-certificate.ts";
import { attributesOfPath } from "./request-attributes.ts";

/** An APIService that is backed by an extension API server. */
export type AggregatedApi = APIService & {
  readonly spec: { readonly service: { readonly name: string; readonly namespace: string; readonly port?: number } };
};

/** Matches the group and version in an API path or an OpenAPI v3 path. */
const GROUP_VERSION = /^(?:\/openapi\/v3)?\/apis\/([^/]+)\/([^/]+)(?=\/|$)/;

export interface AggregatedApisParts {
  readonly cache: Pick<WatchCache, "of">;
  readonly access: Pick<AccessControl, "authorizePath" | "authorizeAttributes">;
  readonly connections: Pick<WebhookTransport, "connect">;
  readonly certificate: Pick<ProxyCertificate, "get">;
}

/**
 * Proxies requests to extension API servers. They trust the user in the `X-Remote-*` headers because the connection is
 * authenticated with the {@link ProxyCertificate}.
 */
export class AggregatedApis {
  private readonly parts: AggregatedApisParts;
  private merged:
    | { readonly catalog: ServedGroups; readonly versions: readonly DiscoveredVersion[]; readonly result: ServedGroups }
    | undefined;

  constructor(parts: AggregatedApisParts) {
    this.parts = parts;
  }

  /** Returns all APIServices that reference a Service. */
  all(): AggregatedApi[] {
    const services = [...this.parts.cache.of(APISERVICES as Resource).range("")];
    return services.map(({ object }) => object as APIService).filter(isAggregated);
  }

  /** Returns the aggregated API that serves a path, or undefined if the path is served locally. */
  find(path: string): AggregatedApi | undefined {
    const [, group, version] = GROUP_VERSION.exec(path) ?? [];
    if (group === undefined) return undefined;
    const found = this.parts.cache.of(APISERVICES as Resource).get(`${version}.${group}`)?.object as APIService;
    return found !== undefined && isAggregated(found) ? found : undefined;
  }

  /** Throws Forbidden unless the caller is authorized. The extension API server may apply additional checks. */
  authorize({ caller, method, path, query }: Exchange): Promise<void> {
    const { access } = this.parts;
    const attributes = attributesOfPath(method, path, query);
    if (attributes === undefined) return access.authorizePath(caller.user, method, path);
    return access.authorizeAttributes(caller, attributes);
  }

  /** Forwards an authorized request. Throws ServiceUnavailable if the server does not respond. */
  async serve(exchange: Exchange, api: AggregatedApi): Promise<void> {
    const connection = await this.connect(api, exchange.signal);
    try {
      const query = /\?.*$/s.exec(exchange.request.url ?? "")?.[0] ?? "";
      const headers = identityHeaders(exchange.caller.user);
      await forwardRequest(exchange, connection, { prefix: "", path: exchange.path, query, headers });
    } finally {
      connection.destroy();
    }
  }

  async connect({ metadata, spec }: AggregatedApi, signal: AbortSignal): Promise<Duplex> {
    const { service, caBundle = "", insecureSkipTLSVerify = false } = spec;
    const ca = caBundle === "" ? {} : { ca: Buffer.from(caBundle, "base64") };
    try {
      const identity = await this.parts.certificate.get();
      const tls = { ...identity, ...ca, rejectUnauthorized: !insecureSkipTLSVerify, ALPNProtocols: ["http/1.1"] };
      return await this.parts.connections.connect(service, tls, signal);
    } catch (thrown) {
      const { message } = errorFrom(thrown);
      const unavailable = `the server of ${metadata.name} is currently unable to handle the request: ${message}`;
      throw new TriremeError("ServiceUnavailable", unavailable, { cause: thrown });
    }
  }

  /** Merges the aggregated APIs into the local catalog. Returns the same object until an input changes. */
  withOthers(catalog: ServedGroups, versions: readonly DiscoveredVersion[]): ServedGroups {
    if (this.merged?.catalog !== catalog || this.merged.versions !== versions) {
      const result = versions.length === 0 ? catalog : withVersions(catalog, versions);
      this.merged = { catalog, versions, result };
    }
    return this.merged.result;
  }
}

function isAggregated(service: APIService): service is AggregatedApi {
  return service.spec.service !== undefined;
}

/** Returns the identity headers of Kubernetes' authenticating proxy. Keys of `extra` are percent-encoded. */
export function identityHeaders({ name, uid, groups, extra = {} }: User): OutgoingHttpHeaders {
  // Node.js writes headers as Latin-1, so pass each UTF-8 byte as one character.
  const encoded = (value: string): string => Buffer.from(value).toString("latin1");
  const others = Object.entries(extra).map(([key, values]) => [
    `x-remote-extra-${encodeURIComponent(key)}`,
    values.map(encoded),
  ]);
  return {
    "x-remote-user": encoded(name),
    "x-remote-group": groups.map(encoded),
    ...(uid === undefined ? {} : { "x-remote-uid": encoded(uid) }),
    ...Object.fromEntries(others),
  };
}
