import { X509Certificate } from "node:crypto";
import { ignoring } from "@trireme/base";
import { type ApiClient, type ContextSettings, type StreamingClient, createApiClient } from "@trireme/client";
import { commandHeaders } from "@trireme/contracts";
import { cliError } from "../errors/problem.ts";
import { currentCommand } from "./command.ts";

/** Access to a cluster. */
export interface Access {
  readonly client: ApiClient & StreamingClient;
  /** PEM-encoded cluster CA certificate. A kubeconfig may lack it. */
  readonly ca: string | undefined;
  /** The namespace of the kubeconfig context, or `default`. */
  readonly namespace: string;
  /** `host:port` of the servers, the preferred one first. */
  readonly servers?: readonly string[];
}

/** Unlike a controller, a command fails if a write times out, so it waits longer for a slow server. */
const TIMING = { connectMs: 3_000, probeMs: 10_000, requestMs: 30_000 };

/** Creates a client for servers at `host:port`. With `http2`, all reads share one connection. */
export function createAccess(
  servers: readonly string[],
  tls: ContextSettings["tls"],
  { namespace = "default", token, http2 }: Partial<ContextSettings> & { readonly http2?: true | undefined } = {},
): Access {
  if (tls.cert !== undefined && token === undefined) rejectExpired(new X509Certificate(tls.cert));
  const identity = { tls, token, userAgent: "tri", headers: commandHeaders(currentCommand) };
  const client = createApiClient({ servers, ...identity, timing: TIMING, ...(http2 && { http2 }) });
  return { client, namespace, servers, ca: tls.ca?.toString() };
}

/** Throws if the client certificate has expired. The server would report only "Unauthorized". */
function rejectExpired({ subject, validToDate }: X509Certificate): void {
  const now = new Date();
  if (validToDate >= now) return;
  throw cliError(
    "certificate-expired",
    `the certificate expired at ${validToDate.toISOString()}; the time is ${now.toISOString()}`,
    {
      place: `client certificate ${subject.replaceAll("\n", ", ")}`,
      fix:
        "if this time is correct, run `tri cluster kubeconfig` on a running server, which renews its own file;\n" +
        "for a local cluster, run `tri up`",
    },
  );
}

/** Returns undefined instead of throwing NotFound. */
export const ignoreNotFound = <T>(request: Promise<T>): Promise<T | undefined> => ignoring("NotFound", request);
