// Kubernetes' control plane: etcd, kube-apiserver, kube-controller-manager and kube-scheduler on each server.
import { writeFileSync } from "node:fs";
import { DEFAULT_RANGES, PORTS, kubeconfigOf } from "@trireme/machine";
import { createCa, issue, writeKeyPair } from "@trireme/pki";
import { must } from "../../e2e/process.ts";
import type { Credentials } from "./client.ts";
import { DIR, type Daemons, type Host, dirOf } from "./hosts.ts";
import type { Programs } from "./programs.ts";

export const CA = `${DIR}/ca.crt`;
const CERT = `${DIR}/admin.crt`;
const KEY = `${DIR}/admin.key`;

/** Requests per second and burst of Kubernetes' clients, high enough to have no effect. */
export const CLIENT_RATE = 5000;

const urlOf = ({ address }: Host, port: number): string => `https://${address}:${port}`;

export const kubeconfigFileOf = (server: Host): string => `${dirOf(server)}/kubeconfig`;

/** Creates one identity for all servers and clients. Its group is exempt from API priority and fairness. */
export async function createIdentity(servers: readonly Host[]): Promise<Credentials> {
  const ca = await createCa("benchmark");
  const sans = servers.map(({ address }) => address);
  const pair = await issue({ ca, cn: "admin", o: "system:masters", sans, server: true, client: true });
  writeFileSync(CA, ca.cert);
  writeKeyPair(DIR, "admin", pair);
  const files = { ca: Buffer.from(ca.cert), cert: Buffer.from(pair.cert), key: Buffer.from(pair.key) };
  for (const server of servers) {
    writeFileSync(kubeconfigFileOf(server), kubeconfigOf("benchmark", urlOf(server, PORTS.https), files));
  }
  return { ca: ca.cert, ...pair };
}

/** Starts the servers. Resolves once all apiservers are ready. */
export async function startServers(daemons: Daemons, programs: Programs, servers: readonly Host[]): Promise<void> {
  for (const server of servers) {
    const clientUrl = urlOf(server, PORTS.storeClient);
    const peerUrl = urlOf(server, PORTS.storePeer);
    daemons.start(server, programs.etcd, {
      name: server.name,
      "data-dir": `${dirOf(server)}/etcd`,
      "listen-client-urls": clientUrl,
      "advertise-client-urls": clientUrl,
      "listen-peer-urls": peerUrl,
      "initial-advertise-peer-urls": peerUrl,
      "initial-cluster": servers.map((peer) => `${peer.name}=${urlOf(peer, PORTS.storePeer)}`).join(","),
      "trusted-ca-file": CA,
      "cert-file": CERT,
      "key-file": KEY,
      "peer-trusted-ca-file": CA,
      "peer-cert-file": CERT,
      "peer-key-file": KEY,
    });
    const flags = {
      "advertise-address": server.address,
      "secure-port": PORTS.https,
      "etcd-servers": clientUrl,
      "etcd-cafile": CA,
      "etcd-certfile": CERT,
      "etcd-keyfile": KEY,
      "client-ca-file": CA,
      "tls-cert-file": CERT,
      "tls-private-key-file": KEY,
      "kubelet-client-certificate": CERT,
      "kubelet-client-key": KEY,
      "kubelet-preferred-address-types": "InternalIP",
      "authorization-mode": "Node,RBAC",
      "service-account-key-file": CERT,
      "service-account-signing-key-file": KEY,
      "service-account-issuer": "https://kubernetes.default.svc",
      "service-cluster-ip-range": DEFAULT_RANGES.serviceCidr,
    };
    // Apiservers with the same hostname would compete for one Lease.
    const withHostname = ["unshare", "--uts", "sh", "-ec", 'hostname "$0"; exec "$@"', server.name];
    daemons.start(server, programs["kube-apiserver"], flags, withHostname);
  }
  for (const server of servers) {
    const curl = ["curl", "-fsS", "--noproxy", "*", "--cacert", CA, "--cert", CERT, "--key", KEY];
    const args = [`--net=/run/netns/${server.netns}`, ...curl, `${urlOf(server, PORTS.https)}/readyz`];
    await daemons.waitFor(`kube-apiserver of ${server.name} is ready`, () => must("nsenter", args));
  }
  for (const server of servers) {
    const common = {
      kubeconfig: kubeconfigFileOf(server),
      "secure-port": 0,
      "kube-api-qps": CLIENT_RATE,
      "kube-api-burst": CLIENT_RATE,
    };
    daemons.start(server, programs["kube-scheduler"], common);
    daemons.start(server, programs["kube-controller-manager"], {
      ...common,
      "service-account-private-key-file": KEY,
      "root-ca-file": CA,
      // The default folder would be created on the machine.
      "flex-volume-plugin-dir": `${dirOf(server)}/volume-plugins`,
    });
  }
}
