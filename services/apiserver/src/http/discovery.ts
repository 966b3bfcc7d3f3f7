import type { ResourceCatalog, ServedGroups } from "@trireme/api";
import {
  aggregatedDiscovery,
  apiGroup,
  apiGroupList,
  apiResourceList,
  apiVersions,
  openApiV2,
  openApiV2Protobuf,
  openApiV3,
  openApiV3Index,
} from "@trireme/api-machinery";
import { KUBERNETES_MINOR, KUBERNETES_VERSION, VERSION } from "@trireme/base";
import { type Exchange, headerOf, sendBytes, sendJson, sendPieces } from "./exchange.ts";
import { DISCOVERY_MEDIA_TYPE, wantsAggregatedDiscovery } from "./negotiation.ts";
import type { LiveCatalog } from "../storage/catalog.ts";
import { noSuchPath } from "./request-info.ts";
import { type Authorize, type Route, get } from "./routes.ts";

/** The Kubernetes release that this server is compatible with, as shown by `kubectl version`. */
const VERSION_INFO = {
  major: "1",
  minor: String(KUBERNETES_MINOR),
  emulationMajor: "1",
  emulationMinor: String(KUBERNETES_MINOR),
  minCompatibilityMajor: "1",
  minCompatibilityMinor: String(KUBERNETES_MINOR - 1),
  gitVersion: `${KUBERNETES_VERSION}+trireme-${VERSION}`,
  gitCommit: "",
  gitTreeState: "clean",
  buildDate: "1970-01-01T00:00:00Z",
  goVersion: "",
  compiler: "node",
  platform: `${process.platform}/${process.arch === "x64" ? "amd64" : process.arch}`,
};

const OPENAPI_V2_PROTOBUF_TYPE = "application/com.github.proto-openapi.spec.v2";

/** Serves discovery and OpenAPI documents for the current catalog. Each document is encoded on first use. */
export class Discovery {
  private readonly authorize: Authorize;
  private readonly live: LiveCatalog;
  private readonly withOthers: (catalog: ServedGroups) => ServedGroups;
  private encoded: { readonly catalog: ServedGroups; readonly documents: Map<string, Buffer> } | undefined;

  /** `withOthers` merges the aggregated APIs into a catalog. */
  constructor(authorize: Authorize, live: LiveCatalog, withOthers: (catalog: ServedGroups) => ServedGroups) {
    this.withOthers = withOthers;
    this.authorize = authorize;
    this.live = live;
  }

  /** Returns the static routes, whose paths do not depend on the catalog. */
  routes(): Route[] {
    const { authorize } = this;
    const plain = (path: string, document: object): Route =>
      get(path, authorize, ({ response }) => sendJson(response, 200, document));
    return [
      this.root("/api", apiVersions),
      this.root("/apis", apiGroupList),
      get("/openapi/v3", authorize, async ({ response }) => {
        const newest = await this.live.newest();
        const make = (served: ServedGroups): object => openApiV3Index(newest, served);
        sendBytes(response, 200, this.document("/openapi/v3", make, newest)!);
      }),
      get("/openapi/v2", authorize, (exchange) => this.sendOpenApiV2(exchange)),
      plain("/version", VERSION_INFO),
      plain("/", {
        paths: ["/api", "/apis", "/healthz", "/livez", "/openapi/v2", "/openapi/v3", "/readyz", "/version"],
      }),
    ];
  }

  /** Returns the discovery route for a group or version, even if it was just created through another server. */
  readonly find = (path: string): Route | undefined => {
    const openApi = /^\/openapi\/v3\/(api\/[^/]+|apis\/[^/]+\/[^/]+)$/.exec(path);
    if (openApi !== null) return get(path, this.authorize, (exchange) => this.sendOpenApi(exchange, openApi[1]!));
    const names = /^\/(?:api\/(?<core>[^/]+)|apis\/(?<group>[^/]+)(?:\/(?<version>[^/]+))?)$/.exec(path)?.groups;
    if (names === undefined) return undefined;
    const { core, group = "", version = core } = names;
    const make = (catalog: ServedGroups): object | undefined =>
      version === undefined ? apiGroup(catalog, group) : apiResourceList(catalog, group, version);
    return get(path, this.authorize, async ({ response }) => {
      const document = await this.live.find((catalog) => this.document(path, make, catalog));
      if (document === undefined) throw noSuchPath();
      sendBytes(response, 200, document);
    });
  };

  private root(path: "/api" | "/apis", make: (catalog: ServedGroups) => object): Route {
    return get(path, this.authorize, async ({ request, response }) => {
      const newest = await this.live.newest();
      if (!wantsAggregatedDiscovery(headerOf(request, "accept"))) {
        sendBytes(response, 200, this.document(path, make, newest)!);
        return;
      }
      const document = this.document(`${path} aggregated`, (catalog) => aggregatedDiscovery(catalog, path), newest)!;
      sendBytes(response, 200, document, DISCOVERY_MEDIA_TYPE, { vary: "Accept" });
    });
  }

  /** Returns an encoded discovery document, cached until the catalog changes. */
  private document(
    key: string,
    make: (catalog: ServedGroups) => object | undefined,
    own: ResourceCatalog,
  ): Buffer | undefined {
    const catalog = this.withOthers(own);
    if (this.encoded?.catalog !== catalog) this.encoded = { catalog, documents: new Map() };
    const { documents } = this.encoded;
    const known = documents.get(key);
    if (known !== undefined) return known;
    const document = make(catalog);
    if (document === undefined) return undefined;
    const bytes = Buffer.from(JSON.stringify(document));
    documents.set(key, bytes);
    return bytes;
  }

  private async sendOpenApi({ response, query }: Exchange, groupVersion: string): Promise<void> {
    const parts = await this.live.find((catalog) => openApiV3(catalog, groupVersion));
    if (parts === undefined) throw noSuchPath();
    // URLs from the index include a content hash, so their responses can be cached indefinitely.
    const headers: Record<string, string> = query.has("hash") ? { "cache-control": "public, immutable" } : {};
    await sendPieces(response, encodeParts(parts), "application/json", headers);
  }

  private async sendOpenApiV2({ request, response }: Exchange): Promise<void> {
    const isProtobuf = (headerOf(request, "accept") ?? "").includes(OPENAPI_V2_PROTOBUF_TYPE);
    const catalog = await this.live.newest();
    const type = isProtobuf ? `${OPENAPI_V2_PROTOBUF_TYPE}.v1.0+protobuf` : "application/json";
    await sendPieces(response, encodeParts(isProtobuf ? openApiV2Protobuf(catalog) : openApiV2(catalog)), type);
  }
}

function* encodeParts(parts: Iterable<string | Uint8Array>): Generator<Buffer> {
  for (const part of parts) yield Buffer.from(part);
}
