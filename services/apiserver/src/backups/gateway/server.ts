/** The process of the gateway. It holds no permissions of its own: its apiserver resolves each token. */
import { once } from "node:events";
import type { IncomingMessage } from "node:http";
import type { AddressInfo } from "node:net";
import type { TLSSocket } from "node:tls";
import { TriremeError } from "@trireme/base";
import { respondWith } from "@trireme/machine";
import { ConnectionGuard } from "@trireme/overload";
import { ClientFilter, LiveIdentity, clientAuthoritiesOf, createTlsServer, tlsPeerOf } from "@trireme/pki";
import type { Logger } from "@trireme/telemetry";
import { Gateway, type Grant } from "./gateway.ts";

/** A restic has five requests in flight, and a node runs a few of them. */
const MAX_REQUESTS_PER_CALLER = 64;
const CONNECTION_BOUNDS = { unauthenticated: 256, authenticated: 2048, perUser: MAX_REQUESTS_PER_CALLER };
/** For how long the apiserver's decision is reused. */
const GRANT_MS = 1000;
/** An upload may use a slow link. */
const TIMEOUTS = { requestTimeout: 600_000, keepAliveTimeout: 600_000 };

export interface GatewayOptions {
  readonly address: string;
  /** 0 selects any. */
  readonly port: number;
}

/** The connection to the apiserver. Each line is JSON. */
export interface GatewayChannel {
  readonly lines: AsyncIterable<string>;
  readonly send: (value: unknown) => void;
}

/**
 * Serves until the channel ends. Sends its port first, and then tokens. It receives a `Grant` or null for each token,
 * in order. `dir` is for temporary files.
 */
export async function runGateway(
  { address, dir, pkiDir, port }: GatewayOptions & { readonly dir: string; readonly pkiDir: string },
  { lines, send }: GatewayChannel,
  log: Logger,
): Promise<void> {
  const waiting: ((grant: Grant | null) => void)[] = [];
  const grants = new Map<string, Promise<Grant | null>>();
  const grantOf = async ({ headers: { authorization = "" } }: IncomingMessage): Promise<Grant> => {
    const token = Buffer.from(authorization.slice("Basic ".length), "base64").toString();
    if (!grants.has(token)) {
      grants.set(token, new Promise((resolve) => waiting.push(resolve)));
      setTimeout(() => grants.delete(token), GRANT_MS).unref();
      send(token);
    }
    const grant = await grants.get(token);
    if (!grant) throw new TriremeError("Forbidden", "the calling node does not have the volume of this repository");
    return grant;
  };
  const gateway = new Gateway(dir, log);
  const inFlight = new Map<string, number>();
  const tls = new LiveIdentity({ dir: pkiDir, name: "apiserver", ca: clientAuthoritiesOf(pkiDir) }, (err) =>
    log.error("failed to reload the server certificate, keeping the previous one", { err }),
  );
  // A token does not expire, so a rotation of the CAs must close the connections of the old ones.
  const connections = new ConnectionGuard(CONNECTION_BOUNDS, new ClientFilter(tls, () => true));
  const server = createTlsServer("https", { files: tls, connections, rejectUnauthorized: true, ...TIMEOUTS });
  server.on("request", (request, response) => {
    const caller = String(tlsPeerOf(request.socket as TLSSocket).certificate?.subject.CN);
    const count = (step: number): number => inFlight.set(caller, (inFlight.get(caller) ?? 0) + step).get(caller)!;
    // A write after the end emits an error, which would end the process.
    response.on("error", (err) => log.debug("response failed", { err }));
    void respondWith(response, async () => {
      if (count(1) > MAX_REQUESTS_PER_CALLER) throw new TriremeError("TooManyRequests", "too many requests at once");
      return gateway.serve(await grantOf(request), request, response);
    }).finally(() => count(-1));
  });
  try {
    await once(server.listen(port, address), "listening");
    send((server.address() as AddressInfo).port);
    for await (const line of lines) waiting.shift()?.(JSON.parse(line) as Grant | null);
  } finally {
    server.close().closeAllConnections();
    tls.close();
  }
}
