import type { Obstacle } from "../../../shared/doctor/privileges.ts";
import { cliError } from "../../../shared/errors/problem.ts";
import type { Driver } from "../cluster-plan.ts";

/** The inputs of {@link chooseDriver} from the command line and the state directory. */
export interface DriverRequest {
  readonly cluster: string;
  /** The value of `--driver`. */
  readonly requested: Driver | undefined;
  /** The driver of the cluster, if it exists. */
  readonly existing: Driver | undefined;
  /** The part of the request that needs containers, such as "the project". */
  readonly needsContainers: string | undefined;
  /** Whether to omit that part, instead of failing, on a machine that can run only the servers. */
  readonly mayOmitContainers?: boolean;
}

interface DriverChoice {
  readonly driver: Driver;
  /** Explains the choice. */
  readonly line: string;
  /** Set if the part that needs containers must be omitted. Says why, and how to run it. */
  readonly omission?: string;
}

/** Each function returns why a driver cannot be used. It is called only if the choice depends on it. */
export type DriverProbes = Readonly<Record<Driver, () => Obstacle | undefined>>;

const SUMMARIES: Readonly<Record<Driver, string>> = {
  native: "hosts in network namespaces of this machine",
  docker: "hosts in one Docker container",
  loopback: "servers only, no containers",
};

/**
 * Returns the driver of a local cluster. A new cluster gets the first that the machine allows.
 * Throws if none can serve the request.
 */
export function chooseDriver(request: DriverRequest, probes: DriverProbes): DriverChoice {
  const { cluster, existing, mayOmitContainers, needsContainers, requested } = request;
  const replace = `choose another name with --cluster, or delete it with its data: ./tri down --purge --cluster ${cluster}`;
  if (existing !== undefined && requested !== undefined && requested !== existing) {
    throw cliError("usage", `cluster "${cluster}" exists with the driver ${existing}`, { fix: replace });
  }
  const chosen = (driver: Driver, ...obstacles: Obstacle[]) => {
    const reason = obstacles.length === 0 ? "" : ` (${obstacles.map(({ cause }) => cause).join("; ")})`;
    return { driver, line: `driver ${driver}: ${SUMMARIES[driver]}${reason}` };
  };
  const fixed = existing ?? requested;
  if (fixed !== undefined && (fixed !== "loopback" || needsContainers === undefined)) {
    const obstacle = probes[fixed]();
    if (obstacle === undefined) return chosen(fixed);
    throw cliError("no-containers", obstacle.cause, { place: `driver ${fixed}`, fix: obstacle.fix });
  }
  const native = probes.native();
  const docker = native && probes.docker();
  if (native === undefined || docker === undefined) {
    if (fixed === undefined) return native === undefined ? chosen("native") : chosen("docker", native);
    throw cliError("no-containers", `${needsContainers} needs containers, and the driver loopback runs none`, {
      place: `cluster ${cluster}`,
      fix: existing === undefined ? "omit --driver" : replace,
    });
  }
  const ways = [`- root on Linux: ${native.fix}`, `- a Docker engine: ${docker.fix}`];
  if (probes.loopback() === undefined) {
    const choice = chosen("loopback", native, docker);
    if (needsContainers === undefined) return choice;
    const omission = [
      `nothing was deployed, and no container runs: ${native.cause}, and ${docker.cause}`,
      `To run ${needsContainers}, delete this cluster and its data: ./tri down --purge --cluster ${cluster}`,
      "Then repeat this command with one of these:",
      ...ways,
    ].join("\n  ");
    if (mayOmitContainers) return { ...choice, omission };
  }
  throw cliError(
    "no-containers",
    `${needsContainers ?? "the cluster"} needs containers, but ${native.cause}, and ${docker.cause}`,
    {
      place: "this machine",
      fix: [
        "there are three ways:",
        ...ways,
        "- only the servers, on Linux, for kubectl, gRPC and Prometheus: ./tri up --nodes 0",
      ].join("\n"),
    },
  );
}
