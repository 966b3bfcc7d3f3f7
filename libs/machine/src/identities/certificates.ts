import {
  APISERVER_NAME,
  NATS_ROUTES_GROUP,
  NODE_AUTHORITY_FILE,
  ROUTE_CERTIFICATE,
  nodeIdentities,
} from "@trireme/pki";
import { type Machine, apiServiceAddress, isNode } from "../machine.ts";

/** The cluster's root CAs. Store and peer certificates grant no access to the API, and vice versa. */
export type RootCaName = "ca" | "store-ca" | "peer-ca";

/** The root CAs plus the node CA, which is separate so that a node certificate cannot impersonate a server. */
export type CaName = RootCaName | typeof NODE_AUTHORITY_FILE;

/** Common names of the root CAs. */
export const AUTHORITIES: Readonly<Record<RootCaName, string>> = {
  ca: "trireme-ca",
  "store-ca": "trireme-store-ca",
  "peer-ca": "trireme-peer-ca",
};

/** A certificate to issue, as `<dir>/<file>.crt` and `.key`. */
export interface CertificatePlan {
  readonly dir: string;
  readonly file: string;
  readonly ca: CaName;
  readonly cn: string;
  readonly o?: string;
  /** The host ID in the certificates of a node, or the name of a server if `cn` lacks it. */
  readonly ou?: string;
  readonly sans?: readonly string[];
  readonly server?: true;
  readonly client?: true;
}

/** NATS credentials to issue, as `<dir>/nats-creds/<file>.json`. */
export interface BusIdentityPlan {
  readonly dir: string;
  readonly file: string;
  readonly role: "relay" | "scheduler" | "controllers" | "node" | "dns";
  /** The user name, unique in the cluster. */
  readonly name: string;
  readonly node?: string;
}

/** SAN shared by all nats-server certificates. Clients connect by IP address and verify this name. */
const NATS_NAME = "nats.trireme";

/** Returns the certificates to issue for a host. Each grants only the privileges that its process needs. */
export function certificatesOf(host: Machine, hostId: string, serviceCidr: string): CertificatePlan[] {
  const dir = `${host.dir}/pki`;
  const cert = (file: string, rest: Omit<CertificatePlan, "dir" | "file">): CertificatePlan => ({ dir, file, ...rest });
  const local = [host.address, "127.0.0.1", "localhost"];
  const ofNode = (isNode(host) ? nodeIdentities(host.name, host.address) : []).map(({ file, ...identity }) =>
    cert(file, { ca: NODE_AUTHORITY_FILE, ...identity, ou: hostId, server: true, client: true }),
  );
  if (host.role === "node") return ofNode;
  const apiNames = [
    "kubernetes",
    "kubernetes.default",
    "kubernetes.default.svc",
    "kubernetes.default.svc.cluster.local",
  ];
  const external = [host.externalAddress ?? [], host.tlsSans ?? []].flat();
  return [
    cert("apiserver", {
      ca: "ca",
      cn: APISERVER_NAME,
      sans: [...local, ...apiNames, apiServiceAddress(serviceCidr), ...external],
      server: true,
    }),
    cert("apiserver-client", {
      ca: "ca",
      cn: `system:apiserver:${host.name}`,
      o: "system:apiservers",
      client: true,
    }),
    cert("store-server", { ca: "store-ca", cn: host.name, sans: local, server: true }),
    cert("store-apiserver", {
      ca: "store-ca",
      cn: `apiserver:${host.name}`,
      o: "trireme:apiservers",
      client: true,
    }),
    cert("peer", { ca: "peer-ca", cn: host.name, sans: [host.address, host.name], server: true, client: true }),
    // With the server's address, clients of the API would accept it.
    cert("nats", { ca: "ca", cn: `nats:${host.name}`, sans: [NATS_NAME], server: true, client: true }),
    cert(ROUTE_CERTIFICATE, {
      ca: "peer-ca",
      cn: `nats:${host.name}`,
      o: NATS_ROUTES_GROUP,
      sans: [host.address],
      server: true,
      client: true,
    }),
    cert("scheduler", { ca: "ca", cn: "system:kube-scheduler", ou: host.name, client: true }),
    cert("controllers", { ca: "ca", cn: "system:kube-controller-manager", ou: host.name, client: true }),
    ...ofNode,
  ];
}

/** Returns the CAs that a host must trust. */
export function authoritiesOf(host: Pick<Machine, "role">): RootCaName[] {
  return host.role === "node" ? ["ca"] : ["ca", "store-ca", "peer-ca"];
}

/** Returns the NATS credentials that a server issues for itself. */
export function busIdentitiesOf(host: Omit<Machine, "cgroup">): BusIdentityPlan[] {
  const dir = `${host.dir}/pki`;
  const ofNode = isNode(host) ? (["node", "dns"] as const) : [];
  return [
    ...ofNode.map((role) => ({ dir, file: role, role, name: `${role}:${host.name}`, node: host.name })),
    { dir, file: "relay", role: "relay", name: `relay:${host.name}` },
    { dir, file: "scheduler", role: "scheduler", name: `scheduler:${host.name}` },
    { dir, file: "controllers", role: "controllers", name: `controllers:${host.name}` },
  ];
}
