import { INGRESSES, type Ingress, type Resource, SECRETS, type Secret } from "@trireme/api";
import { TriremeError } from "@trireme/base";
import { WATCHES_PATH, WEB_INGRESS, webHostOf } from "@trireme/contracts";
import { certifiesHost } from "@trireme/pki";
import type { StoreClient } from "@trireme/store-client";
import type { CredentialRecords } from "../auth/credential-records.ts";
import type { OidcAuthenticator } from "../auth/oidc/oidc-authenticator.ts";
import { type Route, anyUser, get } from "../http/routes.ts";
import type { RequestPipeline } from "../pipeline/pipeline.ts";
import { type ClusterStatusParts, ClusterStatusReader } from "./cluster-status.ts";
import { LoginCodes } from "./login-codes.ts";
import { loginRoutes } from "./login.ts";
import { namespacesRoute, whyRoute } from "./object-routes.ts";
import { Pages } from "./pages.ts";
import { SharedCertificate } from "./shared-certificate.ts";
import { WatchSocket, type WatchSocketParts } from "./watch-socket.ts";

interface WebParts extends WatchSocketParts, Omit<ClusterStatusParts, "connectOwnMember"> {
  readonly store: StoreClient;
  readonly pipeline: RequestPipeline;
  readonly credentials: CredentialRecords;
  readonly oidc: OidcAuthenticator;
  readonly connectOwnMember?: ClusterStatusParts["connectOwnMember"];
  readonly uiDir?: string;
}

/** The endpoints that the web interface needs besides the Kubernetes API. */
export interface WebInterface {
  readonly routes: readonly Route[];
  readonly certificate: SharedCertificate;
  findPage(path: string): Route | undefined;
  /** Returns the status of all servers. Needs no quorum. */
  readonly clusterStatus: ClusterStatusReader["read"];
  /** Closes the watch sockets, so that their pages move to another server. */
  close(): void;
}

export function createWebInterface(parts: WebParts): WebInterface {
  const { authorizer, cache, clock, pipeline, store } = parts;
  const pages = new Pages(clock, parts.uiDir);
  const sharedMember = () => ({ status: () => store.status(), close: async () => {} });
  const cluster = new ClusterStatusReader({ connectOwnMember: sharedMember, ...parts });
  const fingerprints = async () =>
    (await cluster.read()).servers.flatMap(({ name, fingerprint: sha256 }) =>
      sha256 ? [{ server: name, sha256 }] : [],
    );
  const certificate = new SharedCertificate(pipeline, cache);
  const host = (): string | undefined => {
    const read = (kind: Resource) => cache.of(kind).get(`${WEB_INGRESS.namespace}/${WEB_INGRESS.name}`)?.object;
    const name = webHostOf(read(INGRESSES as Resource) as Ingress | undefined);
    const secret = read(SECRETS as Resource) as Secret | undefined;
    return name !== undefined && certifiesHost(secret?.data, name, clock.now()) ? name : undefined;
  };
  const sockets = new Set<WatchSocket>();
  let isClosed = false;
  const watches = get(WATCHES_PATH, anyUser, async (exchange) => {
    if (isClosed)
      throw new TriremeError("ServiceUnavailable", "the server is shutting down", { fix: "use another server" });
    const socket = new WatchSocket(parts, exchange);
    sockets.add(socket);
    await socket.run().finally(() => sockets.delete(socket));
  });
  return {
    routes: [
      ...loginRoutes({ ...parts, codes: new LoginCodes(store, clock), fingerprints, host, certificate }),
      { ...watches, timeoutMs: Infinity },
      namespacesRoute(pipeline, authorizer, cache),
      whyRoute(pipeline),
      ...cluster.routes(),
    ],
    certificate,
    clusterStatus: () => cluster.read(),
    findPage: (path) => pages.find(path),
    close() {
      isClosed = true;
      for (const socket of sockets) socket.close();
      cluster.close();
    },
  };
}
