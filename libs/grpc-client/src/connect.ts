import { existsSync } from "node:fs";
import { homedir } from "node:os";
import { delimiter, join } from "node:path";
import { status } from "@grpc/grpc-js";
import { errorFrom } from "@trireme/base";
import { SERVERS_EXTENSION, clusterOfContext, contextSettings, loadKubeconfig } from "@trireme/client";
import { createClient } from "./client.ts";
import { StatusError } from "./errors.ts";
import { Transport, type TransportOptions } from "./transport.ts";
import type { ConnectOptions, GrpcClient } from "./types.ts";

type Access = Pick<TransportOptions, "servers" | "tls" | "token"> & { readonly namespace: string };

/**
 * Returns a client of the cluster of a kubeconfig's context. It connects on the first call, and fails over between the
 * servers. Throws a `StatusError` with the code `BadRequest` if the kubeconfig or an option is invalid.
 */
export function connect(options: ConnectOptions = {}): GrpcClient {
  try {
    const [ca, cert, key] = [options.ca, options.cert, options.key].map((pem) => pem && Buffer.from(pem));
    const access: Access =
      ca === undefined
        ? readKubeconfig(options)
        : { servers: [], tls: { ca, cert, key }, token: undefined, namespace: "default" };
    // The server prefers a certificate to a token, so credentials in the options replace both.
    const user =
      (options.token ?? cert) === undefined ? {} : { tls: { ...access.tls, cert, key }, token: options.token };
    const servers = options.servers ?? access.servers;
    return createClient(new Transport({ ...options, ...access, ...user, servers }), access.namespace);
  } catch (cause) {
    throw new StatusError("BadRequest", errorFrom(cause).message, { grpcCode: status.INVALID_ARGUMENT, cause });
  }
}

function readKubeconfig({ kubeconfig, context }: ConnectOptions): Access {
  const defaults = (process.env["KUBECONFIG"] || join(homedir(), ".kube/config")).split(delimiter);
  const config = loadKubeconfig(kubeconfig === undefined ? defaults.filter(existsSync) : [kubeconfig]);
  const { host, port, ...settings } = contextSettings(config, context);
  const { extensions } = clusterOfContext(config, context ?? config.currentContext ?? "");
  const { servers = [] } = (extensions.get(SERVERS_EXTENSION) ?? {}) as { servers?: { api: string }[] };
  const addresses = new Set([`${host}:${port}`, ...servers.map(({ api }) => api)]);
  // On servers and on the balancer of a local cluster, the port of gRPC follows that of REST.
  return { ...settings, servers: [...addresses].map((one) => one.replace(/\d+$/, (rest) => `${Number(rest) + 1}`)) };
}
