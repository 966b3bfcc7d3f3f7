import { hash } from "node:crypto";
import { existsSync, readFileSync, utimesSync } from "node:fs";
import {
  type BusPermissions,
  type NatsCredentials,
  type NatsSigner,
  accountWithServers,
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
import {
  BUS_CLAIMS_SECONDS,
  CLIENT_AUTHORITIES_FILE,
  ROUTE_CERTIFICATE,
  type ServerAddress,
  publicKeyOf,
  sharedFolderOf,
  writePrivateFile,
} from "@trireme/pki";
import { writeIfChanged } from "../files.ts";
import { type Machine, PORTS } from "../machine.ts";
import { type BusIdentityPlan, busIdentitiesOf } from "./certificates.ts";

export { createUserSeed, publicKeyOfSeed };

const SERVERS_FILE = "nats-servers.json";

/** The keys that sign NATS credentials (`bus.json`). Shared by all servers. */
interface BusRoot {
  readonly operator: NatsSigner;
  readonly account: NatsSigner;
}

/** A server in `nats.conf`. `routeKey` is its {@link routeKeyOf}, once it has published that. */
interface BusServer extends ServerAddress {
  readonly routeKey?: string | undefined;
}

type BusHost = Omit<Machine, "cgroup">;

/** Creates the NATS operator and account of a new cluster. */
export function createBusRoot(cluster: string): BusRoot {
  const operator = createOperator(`trireme-${cluster}`);
  return { operator, account: createAccount(cluster, operator) };
}

/**
 * Returns the content of `bus.json` with a new account. The operator stays, since nats-server cannot reload it. Its key
 * opens nothing: nats-server accepts only the account in its configuration.
 */
export function withNewBusAccount(pkiDir: string): string {
  const { operator, account } = readBusRoot(pkiDir);
  return JSON.stringify({ operator, account: createAccount(readClaims(account.jwt).name, operator) } satisfies BusRoot);
}

/** Returns the SHA-256 (hex) of the public key of a server's NATS routes. */
export function routeKeyOf(pkiDir: string): string {
  return hash("sha256", publicKeyOf(readFileSync(`${pkiDir}/${ROUTE_CERTIFICATE}.key`, "utf8")));
}

/** Returns the `servers` of the last {@link writeBusFiles}, so that a restart keeps their route keys. */
export function readBusServers(pkiDir: string): BusServer[] | undefined {
  const path = `${pkiDir}/${SERVERS_FILE}`;
  return existsSync(path) ? (JSON.parse(readFileSync(path, "utf8")) as BusServer[]) : undefined;
}

/**
 * Writes a server's NATS credentials and `nats.conf`, which accepts the routes and the users of `servers` only.
 * Idempotent. nats-server reloads a changed configuration, and closes the connections that it no longer accepts.
 */
export function writeBusFiles(host: BusHost, cluster: string, servers: readonly BusServer[]): void {
  const pki = `${host.dir}/pki`;
  const root = readBusRoot(pki);
  for (const identity of busIdentitiesOf(host)) {
    const path = `${identity.dir}/nats-creds/${identity.file}.json`;
    const wanted = createBusCredentials(identity, host.name, root);
    // A new release may need permissions for additional NATS subjects, and a rotation replaces the issuer.
    if (!existsSync(path) || !haveSamePermissions(readFileSync(path, "utf8"), wanted)) writePrivateFile(path, wanted);
  }
  writeIfChanged(`${pki}/${SERVERS_FILE}`, JSON.stringify(servers));
  const own = { name: host.name, address: host.address, routeKey: routeKeyOf(pki) };
  const config = natsConfigOf(host, cluster, [own, ...servers.filter(({ name }) => name !== host.name)], root);
  // Touch the certificate file to reload the configuration: the supervisor then sends SIGHUP to nats-server.
  const now = new Date();
  if (writeIfChanged(`${pki}/nats.conf`, config)) utimesSync(`${pki}/nats.crt`, now, now);
}

function readBusRoot(pkiDir: string): BusRoot {
  return JSON.parse(readFileSync(`${sharedFolderOf(pkiDir)}/bus.json`, "utf8")) as BusRoot;
}

/** Issues NATS credentials with the permissions for the identity's role, and returns them as JSON. */
function createBusCredentials(identity: BusIdentityPlan, server: string, root: BusRoot): string {
  // Node credentials expire, so that the agent renews them and picks up new permissions after an upgrade.
  const end =
    identity.node === undefined ? { server } : { expires: Math.floor(Date.now() / 1000) + BUS_CLAIMS_SECONDS };
  return JSON.stringify(createUser({ name: identity.name, ...end, ...permissionsOf(identity) }, root.account));
}

/** Whether two credentials, as JSON, have the same issuer and permissions. */
export function haveSamePermissions(a: string, b: string): boolean {
  const granted = (text: string): string => {
    const { iss, nats } = readClaims((JSON.parse(text) as NatsCredentials).jwt);
    return JSON.stringify([iss, nats]);
  };
  return granted(a) === granted(b);
}

function natsConfigOf(host: BusHost, cluster: string, servers: readonly BusServer[], root: BusRoot): string {
  const pki = `${host.dir}/pki`;
  const keys = servers.flatMap(({ routeKey }) => routeKey ?? []);
  const names = servers.map(({ name }) => name);
  return natsServerConfig({
    serverName: host.name,
    clusterName: cluster,
    listenHost: host.address,
    routes: servers.map((server) => `${server.address}:${PORTS.natsRoutes}`),
    certFile: `${pki}/nats.crt`,
    keyFile: `${pki}/nats.key`,
    caFile: `${pki}/${CLIENT_AUTHORITIES_FILE}.crt`,
    // Routes can publish and subscribe to any subject, so require a certificate that only servers have.
    routeTls: {
      certFile: `${pki}/${ROUTE_CERTIFICATE}.crt`,
      keyFile: `${pki}/${ROUTE_CERTIFICATE}.key`,
      caFile: `${pki}/peer-ca.crt`,
      pinnedKeys: keys.length === servers.length ? keys : undefined,
    },
    operator: root.operator,
    account: accountWithServers(root.account, root.operator, names),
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
