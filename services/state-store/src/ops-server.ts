import type { Server } from "node:https";
import { ConnectionGuard } from "@trireme/overload";
import { type ClientFilter, type TlsFiles, createTlsServer } from "@trireme/pki";
import type { Registry } from "@trireme/telemetry";

/** Maximum number of open connections, as for other metrics endpoints. */
const CONNECTION_BOUNDS = { unauthenticated: 64, authenticated: 192, perUser: 64 };

/** Serves metrics and health checks over HTTPS. Clients must present a certificate issued by the store CA. */
export function createOpsServer(options: {
  readonly tls: TlsFiles;
  readonly filter: ClientFilter;
  readonly registry: Registry;
  /** Whether clients should use this member: it has a leader and its disk responds. */
  readonly isHealthy: () => boolean;
}): Server {
  const { tls, filter, registry, isHealthy } = options;
  const connections = new ConnectionGuard(CONNECTION_BOUNDS, filter);
  const server = createTlsServer("https", { files: tls, connections, rejectUnauthorized: true });
  server.on("request", (request, response) => {
    const url = request.url?.split("?")[0];
    const answer = (status: number, type: string, body: string): void => {
      response.writeHead(status, { "content-type": type }).end(body);
    };
    const healthy = isHealthy();
    switch (url) {
      case "/metrics":
        registry.render().then(
          (text) => answer(200, registry.contentType, text),
          (error: unknown) => answer(500, "text/plain", String(error)),
        );
        return;
      case "/health":
        answer(healthy ? 200 : 503, "application/json", JSON.stringify({ health: String(healthy) }));
        return;
      case "/livez":
        answer(200, "text/plain", "ok");
        return;
      case "/readyz":
        answer(healthy ? 200 : 503, "text/plain", healthy ? "ok" : "no leader, or the disk is not responding");
        return;
      default:
        answer(404, "text/plain", "not found; available paths: /metrics, /health, /livez, /readyz");
    }
  });
  return server;
}
