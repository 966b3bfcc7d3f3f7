/** Loaded on demand, because issuing a certificate needs large packages. deploy/bundles/build.ts names this file. */
import { ROOT_GROUP } from "@trireme/contracts";
import { issue, readCa, readTrusted, sharedFolderOf } from "@trireme/pki";

/** Short-lived, since a new certificate is issued for every command. */
const COMMAND_CERTIFICATE_DAYS = 1;

/** Returns a new certificate of an administrator, its key and the trusted authorities, all in PEM. */
export async function issueAdminCertificate(pkiDir: string) {
  const ca = readCa(sharedFolderOf(pkiDir), "ca");
  const o = ["system:masters", ROOT_GROUP];
  const pair = await issue({ ca, cn: "admin", o, client: true, days: COMMAND_CERTIFICATE_DAYS });
  return { ca: readTrusted(pkiDir, "ca"), ...pair };
}
