/** The TCP ports of the machines, as seen from this computer. */
import { once } from "node:events";
import { connect, isIPv6 } from "node:net";
import { networkInterfaces } from "node:os";
import { INGRESSES, type Ingress, MEMBER_PORTS } from "@trireme/api";
import { pollUntil } from "@trireme/base";
import { PORT_CONFLICT, hostSocketsOf } from "@trireme/contracts";
import { PORTS } from "@trireme/machine";
import { hasPublicAddress } from "../../shared/addresses/encryption.ts";
import { type CheckResult, fail, ok, skip, warn } from "../../shared/doctor/result.ts";
import { type Endpoint, probe } from "../../kubectl/manifests/urls.ts";
import { parseResponse } from "../../lab/local/api.ts";
import type { Cluster, VerifiedMachine } from "./cluster.ts";
import { PROJECT, WEB } from "./project.ts";

export const INGRESS_CHECK = "ports 80 and 443";
const HOST = `${PROJECT}.invalid`;
const SCHEMES = { http: 80, https: 443 } as const;
const SSH_PORT = 22;
/** Many networks answer DNS themselves, at any address. */
const DNS_PORT = 53;

/** Covers two retransmissions of a SYN. */
const CONNECT_MS = 4_000;
/** The nodes start their proxies for the cluster's first Ingress. */
const PROXY_START = { intervalMs: 500, timeoutMs: 30_000 };

export interface Scan {
  readonly machine: Pick<VerifiedMachine, "name" | "role" | "publicAddress">;
  /** The ports that accept a connection. */
  readonly open: readonly number[];
}

/** Whether the command runs on this machine. */
export function isThisComputer({ address }: VerifiedMachine): boolean {
  return Object.values(networkInterfaces()).some((all) => all?.some((one) => one.address === address));
}

/** Checks the API and the internal ports. A local cluster admits this computer to all its ports. */
export async function checkPorts({ machines }: Cluster, isLocal: boolean): Promise<CheckResult[]> {
  const ready = machines.filter(({ isReady }) => isReady);
  const isOutsider = !isLocal && !machines.some(isThisComputer);
  const scans = await Promise.all([...ready, ...(isOutsider ? ready.flatMap(atIpv6Addresses) : [])].map(scan));
  return judgeScans(scans, isOutsider);
}

/** Returns the machine once for each IPv6 address that its agent reports. */
function atIpv6Addresses(machine: VerifiedMachine): VerifiedMachine[] {
  const addresses = (machine.node && hostSocketsOf(machine.node)?.ipv6Addresses) ?? [];
  return addresses.filter((one) => isIPv6(one)).map((publicAddress) => ({ ...machine, publicAddress }));
}

async function scan(machine: VerifiedMachine): Promise<Scan> {
  const internal = [
    ...(machine.role === "server" ? MEMBER_PORTS.server : []),
    ...(machine.node ? MEMBER_PORTS.node : []),
  ];
  const tcp = internal.filter(({ port, protocol }) => protocol === "tcp" && port !== DNS_PORT).map(({ port }) => port);
  const ports = [SSH_PORT, PORTS.https, ...tcp].toSorted((a, b) => a - b);
  const accepted = await Promise.all(ports.map((port) => accepts(machine.publicAddress, port)));
  return { machine, open: ports.filter((_, index) => accepted[index]) };
}

async function accepts(host: string, port: number): Promise<boolean> {
  const socket = connect({ host, port });
  const [result] = await Promise.allSettled([once(socket, "connect", { signal: AbortSignal.timeout(CONNECT_MS) })]);
  socket.destroy();
  return result.status === "fulfilled";
}

/** Pure. */
export function judgeScans(scans: readonly Scan[], isOutsider: boolean): CheckResult[] {
  return [judgeApi(scans), ...judgeInternal(scans, isOutsider)];
}

const namesOf = (scans: readonly Scan[]): string =>
  scans.map(({ machine }) => `${machine.name} (${machine.publicAddress})`).join(", ");

function judgeApi(scans: readonly Scan[]): CheckResult {
  // The API has no IPv6 address.
  const servers = scans.filter(({ machine }) => machine.role === "server" && !isIPv6(machine.publicAddress));
  const closed = servers.filter(({ open }) => !open.includes(PORTS.https));
  if (closed.length === 0) return ok("API port", `port ${PORTS.https} of each server is open to this computer`);
  const message = `port ${PORTS.https} of ${namesOf(closed)} is closed to this computer`;
  const remedy = `allow TCP port ${PORTS.https} from this computer in the firewalls of your provider and of the machine`;
  // An API that is closed on all servers is a supported choice: tri then connects through ssh.
  if (closed.length === servers.length) return warn("API port", message, `for kubectl, ${remedy}`);
  return fail("API port", message, `${remedy}, so that any server can take over`);
}

function judgeInternal(scans: readonly Scan[], isOutsider: boolean): CheckResult[] {
  const check = "internal ports";
  if (!isOutsider) return [skip(check, "the cluster admits this computer, so it cannot act as an outsider")];
  const { reached = [], silent = [] } = Object.groupBy(scans, ({ open }) => (open.length > 0 ? "reached" : "silent"));
  const failures = reached.flatMap((one) => {
    const exposed = one.open.filter((port) => port !== SSH_PORT && port !== PORTS.https);
    if (exposed.length === 0) return [];
    const remedy = isIPv6(one.machine.publicAddress)
      ? "run `ss -6lntp` on the machine to find the program, and close its port in your firewall"
      : "run `tri doctor` on the machine: its line `perimeter` shows which addresses it admits";
    return [fail(check, `${namesOf([one])} accepts connections from this computer at ${exposed.join(", ")}`, remedy)];
  });
  const isClosed = failures.length === 0 && reached.length > 0;
  return [
    ...(isClosed ? [ok(check, `the cluster's own TCP ports are closed on ${namesOf(reached)}`)] : failures),
    ...(silent.length > 0 ? [skip(check, `this computer reaches neither ssh nor the API of ${namesOf(silent)}`)] : []),
  ];
}

/** Publishes the project under a host name that no DNS has, and requests it at each address of the Ingress. */
export async function checkIngress(cluster: Cluster): Promise<CheckResult[]> {
  const { client, machines, signal } = cluster;
  const backend = { service: { name: WEB, port: { number: 80 } } };
  const rules = [{ host: HOST, http: { paths: [{ path: "/", pathType: "Exact" as const, backend }] } }];
  const body = { metadata: { name: WEB }, spec: { ingressClassName: "trireme", rules } };
  const path = `/apis/networking.k8s.io/v1/namespaces/${PROJECT}/ingresses?dryRun=All`;
  const dryRun = await client.raw("POST", path, { body });
  parseResponse(dryRun);
  if (String(dryRun.headers["warning"]).includes(PORT_CONFLICT))
    return [skip(INGRESS_CHECK, "another project or a program of the machines uses them")];
  await client.resource<Ingress>(INGRESSES, PROJECT).create(body);
  let last: IngressState = { addresses: [], silent: [] };
  const responds = async (): Promise<boolean> => {
    last = await requestIngress(cluster);
    return last.addresses.length > 0 && last.silent.length === 0;
  };
  if (await pollUntil(responds, { ...PROXY_START, signal }))
    return [ok(INGRESS_CHECK, `the project responds to this computer at ${last.addresses.join(", ")}`)];
  const { addresses, silent } = last;
  if (addresses.length === 0)
    return [
      fail(INGRESS_CHECK, "the Ingress has got no address", "see `tri status`, and the setting services.load-balancer"),
    ];
  const scans = await Promise.all(machines.map(scan));
  if (!hasPublicAddress(addresses) && scans.every(({ open }) => open.length === 0))
    return [skip(INGRESS_CHECK, `this computer is not in the network of ${addresses.join(", ")}`)];
  const accepted = await Promise.all(silent.map(({ address, port }) => accepts(address, port)));
  const closed = silent.filter((_, index) => !accepted[index]);
  return [ingressFailure(silent, closed, cluster.settings["network.virtual-ip"])];
}

/** The firewall is blamed only for ports that accept no connection: a broken path also keeps a proxy silent. Pure. */
export function ingressFailure(
  silent: readonly Endpoint[],
  closed: readonly Endpoint[],
  virtualIp: string | undefined,
): CheckResult {
  if (closed.length === 0) {
    const message = `${formatEndpoints(silent)} accept connections, but the project does not respond there`;
    return fail(INGRESS_CHECK, message, "correct the other failures first; otherwise see ingress.log of that node");
  }
  const remedy = closed.every(({ address }) => address === virtualIp)
    ? "your provider does not deliver the virtual IP to its holder: see `--address-hook` of `tri cluster create`"
    : "allow TCP ports 80 and 443 from everywhere in your provider's firewall";
  return fail(INGRESS_CHECK, `closed to this computer: ${formatEndpoints(closed)}`, remedy);
}

export function formatEndpoints(endpoints: readonly Endpoint[]): string {
  return endpoints.map(({ address, port }) => `${address}:${port}`).join(", ");
}

interface IngressState {
  readonly addresses: readonly string[];
  /** Where the project does not respond. */
  readonly silent: readonly Endpoint[];
}

/** Requests the project once at each address that its Ingress has now. */
export async function requestIngress({ client }: Cluster): Promise<IngressState> {
  const { status } = await client.resource<Ingress>(INGRESSES, PROJECT).get(WEB);
  const addresses = status?.loadBalancer?.ingress?.flatMap(({ hostname, ip }) => ip ?? hostname ?? []) ?? [];
  const requests = addresses.flatMap((address) =>
    Object.entries(SCHEMES).map(async ([scheme, port]) => {
      const answer = await probe({ scheme, host: HOST, port }, { address, port });
      return answer?.status === 200 ? [] : [{ address, port }];
    }),
  );
  return { addresses, silent: (await Promise.all(requests)).flat() };
}
