/** The backend of the web interface's Ingress, which leads to the apiservers. */
import { type IngressPlan, type IngressTarget, WEB_INGRESS } from "@trireme/contracts";
import { digestOf } from "./process.ts";

const NOT_FOUND = '  http-request return status 404 content-type text/plain string "not found"';

export interface WebBackend {
  /** The cluster's CA. Its name changes with the content, so that a rotation reloads haproxy. */
  readonly file: readonly [name: string, content: string];
  readonly rules: readonly string[];
  /** The proxy verifies the server as the clients of the API do. It presents no certificate, so it adds no identity. */
  readonly serverOptions: string;
}

export const isWebTarget = ({ name }: IngressTarget): boolean =>
  name.startsWith(`${WEB_INGRESS.namespace}:${WEB_INGRESS.name}:`);

/** Returns undefined unless the plan has the web interface. */
export function webBackend({ certificates, targets }: IngressPlan, ca = ""): WebBackend | undefined {
  if (!targets.some(isWebTarget)) return undefined;
  const file = `${digestOf(ca)}.crt`;
  const host = certificates.find(
    ({ namespace, secret }) => namespace === WEB_INGRESS.namespace && secret === WEB_INGRESS.name,
  )?.host;
  return {
    file: [file, ca],
    rules: [
      // The other hosts of the Ingress are only reserved.
      host === undefined ? NOT_FOUND : `${NOT_FOUND} unless { var(txn.host) -m str ${host} }`,
      `${NOT_FOUND} unless { var(txn.path) -m reg '^/($|(ui|api|apis|trireme/v1)(/|$))' }`,
      // These trust the address of the connection, which would be that of this node.
      `${NOT_FOUND} if { var(txn.path) -m reg '^/trireme/v1/(join|renew|move)' }`,
    ],
    // No `maxconn`, which one user could take from all. The Ingress limits each address, and an apiserver each user.
    serverOptions: ` ssl verify required ca-file ${file} sni str(kubernetes)`,
  };
}
