import { TriremeError, hasCode } from "@trireme/base";
import { type ApiClient, createApiClient } from "@trireme/client";
import { PORTS, knownServers, readHostFile } from "@trireme/machine";
import { issue, readCa, sharedFolderOf } from "@trireme/pki";

/** Administrator access to a cluster. */
export interface Access {
  readonly client: ApiClient;
  /** PEM-encoded cluster CA certificate. */
  readonly ca: string;
}

/** Unlike a controller, a command fails if a write times out, so it waits longer for a slow server. */
const TIMING = { connectMs: 3_000, probeMs: 10_000, requestMs: 30_000 };

/** Creates a client for servers at `host:port` that authenticates with a certificate. */
export function createAccess(servers: readonly string[], tls: { ca: string; cert: string; key: string }): Access {
  return { ca: tls.ca, client: createApiClient({ servers, ...tls, timing: TIMING, userAgent: "tri" }) };
}

/** Short-lived, since a new certificate is issued for every command. */
const COMMAND_CERTIFICATE_DAYS = 1;

/**
 * Opens administrator access on a server. Root can read the CA's key there, so a short-lived certificate is issued.
 */
export async function serverAccess(dataDir: string): Promise<Access> {
  const file = readHostFile(dataDir);
  if (file === undefined)
    throw new TriremeError("NotFound", `${dataDir}/host.json is missing: no server has joined here`);
  const ca = readCa(sharedFolderOf(`${dataDir}/pki`), "ca");
  const pair = await issue({ ca, cn: "admin", o: "system:masters", client: true, days: COMMAND_CERTIFICATE_DAYS });
  const known = knownServers(dataDir, file);
  const own = known.filter((server) => server.name === file.name);
  const servers = [...own, ...known.filter((server) => server.name !== file.name)];
  return createAccess(
    servers.map(({ address }) => `${address}:${PORTS.https}`),
    { ca: ca.cert, ...pair },
  );
}

/** Returns undefined instead of throwing NotFound. */
export async function ignoreNotFound<T>(request: Promise<T>): Promise<T | undefined> {
  try {
    return await request;
  } catch (thrown) {
    if (hasCode(thrown, "NotFound")) return undefined;
    throw thrown;
  }
}
