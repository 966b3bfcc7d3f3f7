import { PORTS, criSocketOf, isNode, readLivePid, removedReason } from "@trireme/machine";
import { damageText } from "../../shared/addresses/store-damage.ts";
import { type ClusterPlan, type HostPlan, apiAddressOf, kubeconfigPath } from "./cluster-plan.ts";
import { localDamage } from "./hosts.ts";
import { hostPid } from "./keeper.ts";

/** The output of `tri status -o json`, a stable format. The pid of a stopped process is null. */
export interface ClusterStatus {
  readonly kubeconfig: string;
  readonly apiAddress: string;
  /** `host:port` of the gRPC API at the load balancer. */
  readonly grpcAddress: string;
  readonly servers: readonly ServerStatus[];
  readonly nodes: readonly NodeStatus[];
  readonly balancer: { readonly pid: number | null; readonly address: string };
  readonly elections: Readonly<Record<string, string>>;
  readonly etcd: {
    readonly endpoints: readonly string[];
    readonly cacert: string;
    readonly cert: string;
    readonly key: string;
  };
}

/** One server in {@link ClusterStatus}. */
export interface ServerStatus {
  readonly name: string;
  readonly address: string;
  readonly netns: string;
  readonly leader: boolean;
  readonly pids: Readonly<Record<"supervisor" | "store" | "control" | "nats", number | null>>;
  /** Set if the server was removed from the cluster. Explains why its store is not running and how to fix it. */
  readonly removed?: string;
  /** Set if its store is damaged: the cause, the state of the replacement, and the fix if it needs one. */
  readonly damaged?: string;
  readonly endpoints: Readonly<Record<"etcd" | "https" | "grpc" | "metrics", string>>;
}

/** One node in {@link ClusterStatus}. */
export interface NodeStatus {
  readonly name: string;
  readonly address: string;
  readonly netns: string;
  readonly pids: Readonly<Record<"supervisor" | "agent" | "containerd" | "dns", number | null>>;
  readonly criSocket: string;
}

/** State queried from the running cluster: the store leader and the holders of the leader election Leases. */
export interface ObservedState {
  readonly leaders: ReadonlySet<string>;
  readonly elections: Readonly<Record<string, string>>;
}

export function localClusterStatus(plan: ClusterPlan, observed: ObservedState): ClusterStatus {
  const pid = (host: HostPlan, name: string): number | null => hostPid(host, name) ?? null;
  return {
    kubeconfig: kubeconfigPath(plan),
    apiAddress: apiAddressOf(plan),
    grpcAddress: `127.0.0.1:${plan.shape.grpcPort}`,
    servers: plan.hosts.filter(isServer).map((host) => ({
      name: host.name,
      address: host.address,
      netns: host.netns,
      leader: observed.leaders.has(host.name),
      ...removedOf(host),
      ...damagedOf(plan, host),
      pids: {
        supervisor: pid(host, "supervisor"),
        store: pid(host, "store"),
        control: pid(host, "control"),
        nats: pid(host, "nats"),
      },
      endpoints: {
        etcd: `${host.address}:${PORTS.storeClient}`,
        https: `${host.address}:${PORTS.https}`,
        grpc: `${host.address}:${PORTS.grpc}`,
        metrics: `${host.address}:${PORTS.controlMetrics}`,
      },
    })),
    nodes: plan.hosts.filter(isNode).map((host) => ({
      name: host.name,
      address: host.address,
      netns: host.netns,
      pids: {
        supervisor: pid(host, "supervisor"),
        agent: pid(host, "agent"),
        containerd: pid(host, "containerd"),
        dns: pid(host, "dns"),
      },
      criSocket: criSocketOf(host),
    })),
    balancer: {
      pid: readLivePid(`${plan.dir}/run/balancer.pid`)?.pid ?? null,
      address: `127.0.0.1:${plan.shape.httpsPort}`,
    },
    elections: observed.elections,
    etcd: {
      endpoints: plan.hosts.filter(isServer).map((host) => `${host.address}:${PORTS.storeClient}`),
      cacert: `${plan.dir}/pki/store-ca.crt`,
      cert: `${plan.dir}/pki/operator.crt`,
      key: `${plan.dir}/pki/operator.key`,
    },
  };
}

function removedOf(host: HostPlan): { removed?: string } {
  const reason = removedReason(host);
  return reason === undefined ? {} : { removed: `${reason.reason}; ${reason.remedy}` };
}

function damagedOf(plan: ClusterPlan, host: HostPlan): { damaged?: string } {
  const damage = localDamage(plan, host);
  return damage === undefined ? {} : { damaged: damageText(damage) };
}

function isServer(host: HostPlan): boolean {
  return host.role === "server";
}
