import { TriremeError } from "@trireme/base";
import { PORTS, knownServers, readHostFile } from "@trireme/machine";
import { requireReadableDataDir } from "../doctor/root.ts";
import { type Access, createAccess } from "./access.ts";

/**
 * Opens administrator access on a server. Root can read the CA's key there, so a short-lived certificate is issued.
 */
export async function serverAccess(dataDir: string, http2?: true): Promise<Access> {
  requireReadableDataDir(dataDir);
  const file = readHostFile(dataDir);
  if (file === undefined)
    throw new TriremeError("NotFound", `${dataDir}/host.json is missing: no server has joined here`);
  const tls = await (await import("./admin-certificate.ts")).issueAdminCertificate(`${dataDir}/pki`);
  const known = knownServers(dataDir, file);
  const own = known.filter((server) => server.name === file.name);
  const servers = [...own, ...known.filter((server) => server.name !== file.name)];
  return createAccess(
    servers.map(({ address }) => `${address}:${PORTS.https}`),
    tls,
    { http2 },
  );
}
