import {
  type BusPermissions,
  type NatsCredentials,
  type NatsSigner,
  controllersPermissions,
  createAccount,
  createOperator,
  createUser,
  createUserSeed,
  dnsPermissions,
  natsServerConfig,
  nodePermissions,
  publicKeyOfSeed,
  readClaims,
  relayPermissions,
  schedulerPermissions,
} from "@trireme/bus";
import { BUS_CLAIMS_SECONDS, CLIENT_AUTHORITIES_FILE } from "@trireme/pki";
import type { HostFile } from "../host-file.ts";
import { type Machine, PORTS } from "../machine.ts";
import type { BusIdentityPlan } from "./certificates.ts";

export { createUserSeed, publicKeyOfSeed };

/** The keys that sign NATS credentials (`bus.json`). Shared by all servers. */
export interface BusRoot {
  readonly operator: NatsSigner;
  readonly account: NatsSigner;
}

/** Creates the NATS operator and account of a new cluster. */
export function createBusRoot(cluster: string): BusRoot {
  const operator = createOperator(`trireme-${cluster}`);
  return { operator, account: createAccount(cluster, operator) };
}

/** Issues NATS credentials with the permissions for the identity's role, and returns them as JSON. */
export function createBusCredentials(identity: BusIdentityPlan, root: BusRoot): string {
  // Node credentials expire, so that the agent renews them and picks up new permissions after an upgrade.
  const expiry = identity.node === undefined ? {} : { expires: Math.floor(Date.now() / 1000) + BUS_CLAIMS_SECONDS };
  return JSON.stringify(createUser({ name: identity.name, ...expiry, ...permissionsOf(identity) }, root.account));
}

/** Whether two credentials, as JSON, grant the same permissions. */
export function haveSamePermissions(a: string, b: string): boolean {
  const granted = (text: string): string => JSON.stringify(readClaims((JSON.parse(text) as NatsCredentials).jwt).nats);
  return granted(a) === granted(b);
}

/** Renders a server's `nats.conf`. */
export function natsConfigOf(host: Machine, file: HostFile, servers: HostFile["servers"], root: BusRoot): string {
  const pki = `${host.dir}/pki`;
  return natsServerConfig({
    serverName: host.name,
    clusterName: file.cluster,
    listenHost: host.address,
    routes: servers.map((server) => `${server.address}:${PORTS.natsRoutes}`),
    certFile: `${pki}/nats.crt`,
    keyFile: `${pki}/nats.key`,
    caFile: `${pki}/${CLIENT_AUTHORITIES_FILE}.crt`,
    // Routes can publish and subscribe to any subject, so require a certificate that only servers have.
    routeTls: { certFile: `${pki}/nats-route.crt`, keyFile: `${pki}/nats-route.key`, caFile: `${pki}/peer-ca.crt` },
    ...root,
  });
}

function permissionsOf(identity: BusIdentityPlan): BusPermissions {
  switch (identity.role) {
    case "relay":
      return relayPermissions();
    case "scheduler":
      return schedulerPermissions();
    case "controllers":
      return controllersPermissions();
    case "node":
      return nodePermissions(identity.node ?? "");
    case "dns":
      return dnsPermissions();
  }
}
