import { TriremeError } from "@trireme/base";
import { ROOT_GROUP } from "@trireme/extensions";
import { PORTS, knownServers, readHostFile } from "@trireme/machine";
import { issue, readCa, readTrusted, sharedFolderOf } from "@trireme/pki";
import { requireReadableDataDir } from "../doctor/root.ts";
import { type Access, createAccess } from "./access.ts";

/** Short-lived, since a new certificate is issued for every command. */
const COMMAND_CERTIFICATE_DAYS = 1;

/**
 * Opens administrator access on a server. Root can read the CA's key there, so a short-lived certificate is issued.
 */
export async function serverAccess(dataDir: string): Promise<Access> {
  requireReadableDataDir(dataDir);
  const file = readHostFile(dataDir);
  if (file === undefined)
    throw new TriremeError("NotFound", `${dataDir}/host.json is missing: no server has joined here`);
  const ca = readCa(sharedFolderOf(`${dataDir}/pki`), "ca");
  const o = ["system:masters", ROOT_GROUP];
  const pair = await issue({ ca, cn: "admin", o, client: true, days: COMMAND_CERTIFICATE_DAYS });
  const known = knownServers(dataDir, file);
  const own = known.filter((server) => server.name === file.name);
  const servers = [...own, ...known.filter((server) => server.name !== file.name)];
  return createAccess(
    servers.map(({ address }) => `${address}:${PORTS.https}`),
    { ca: readTrusted(`${dataDir}/pki`, "ca"), ...pair },
  );
}
