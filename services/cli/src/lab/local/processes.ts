import {
  type BalancerConfig,
  type ChildSpec,
  type Machine,
  NODE_ENVIRONMENT,
  PORTS,
  type Programs,
  SMALL_NODE_FLAGS,
  USERS,
  specFileOf,
  supervisorCommand,
} from "@trireme/machine";
import type { ClusterPlan, HostPlan } from "./cluster-plan.ts";
import { clockEnvironment } from "./faults/clock.ts";

/** Returns the keeper's child spec for a host's supervisor, which runs in the host's cgroups and network namespace. */
export function supervisorChild(host: HostPlan, programs: Programs, cgroupDirs: readonly string[]): ChildSpec {
  return {
    name: host.name,
    command: [
      ...enterCommand(
        cgroupDirs.map((dir) => `${dir}${host.cgroup}/system`),
        host.netns,
      ),
      ...supervisorCommand(programs, specFileOf(host)),
    ],
    logFile: `${host.dir}/log/supervisor.log`,
    pidFile: `${host.dir}/run/supervisor.pid`,
    holdFile: holdFileOf(host),
    env: clockEnvironment(clockFileOf(host)),
  };
}

/** Returns the path of the file with the offset of a host's clock (`tri local skew`). Sandboxes can read /run. */
export function clockFileOf({ netns }: HostPlan): string {
  return `/run/${netns}.clock.cjs`;
}

/** Returns the path of a host's hold file. While it exists, the keeper does not start the host (`tri local kill`). */
export function holdFileOf(host: Machine): string {
  return `${host.dir}/run/killed`;
}

/** Returns the keeper's child spec for the load balancer, which runs in the root network namespace. */
export function balancerChild(plan: ClusterPlan, programs: Programs): ChildSpec {
  return {
    name: "balancer",
    command: [
      programs.node,
      ...SMALL_NODE_FLAGS,
      `${programs.bundles}/balancer.mjs`,
      `--config=${plan.dir}/balancer.json`,
    ],
    needsFile: `${plan.dir}/pki/balancer.crt`,
    holdsConnections: true,
    env: NODE_ENVIRONMENT,
    logFile: `${plan.dir}/log/balancer.log`,
    pidFile: `${plan.dir}/run/balancer.pid`,
    sandbox: {
      user: USERS.balancer,
      dir: plan.dir,
      inputs: ["balancer.json", "pki/ca.crt", "pki/balancer.key", "pki/balancer.crt"],
      outputs: ["run/servers.json", "run/node-ports.json"],
      bundles: programs.bundles,
      capability: "net_bind_service",
    },
  };
}

/**
 * A command prefix that enters cgroups and a network namespace and then executes the rest of the command with the same
 * pid. Uses `nsenter` because `ip netns exec` remounts /sys, which hides the cgroups.
 */
export function enterCommand(cgroups: readonly string[], netns = ""): string[] {
  const enter = netns === "" ? "" : `nsenter --net=/run/netns/${netns} `;
  const script = `for c in ${cgroups.join(" ")}; do echo $$ >$c/cgroup.procs; done; exec ${enter}"$@"`;
  return ["sh", "-ec", script, "sh"];
}

export function balancerConfigOf(plan: ClusterPlan): BalancerConfig {
  return {
    servers: plan.servers.map(({ name, address }) => ({ name, address })),
    httpsPort: plan.shape.httpsPort,
    grpcPort: plan.shape.grpcPort,
    serverHttpsPort: PORTS.https,
    serverGrpcPort: PORTS.grpc,
    caFile: `${plan.dir}/pki/ca.crt`,
    certFile: `${plan.dir}/pki/balancer.crt`,
    keyFile: `${plan.dir}/pki/balancer.key`,
    serversFile: `${plan.dir}/run/servers.json`,
    nodePortsFile: `${plan.dir}/run/node-ports.json`,
  };
}
