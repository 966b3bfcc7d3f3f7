/** The checks that precede every change. Each returns all problems that it finds. */
import { DATA_DIR, type Ranges } from "@trireme/machine";
import { checkNewRanges, overlapsOf } from "../../shared/addresses/ranges.ts";
import { requiredPorts } from "../../shared/doctor/facts.ts";
import { INGRESS_PORTS } from "../../shared/doctor/ports.ts";
import { problemsOf } from "../../shared/errors/classify.ts";
import type { Problem } from "../../shared/errors/problem.ts";
import type { Machine, Member } from "./machines.ts";
import type { ServerOptions } from "./plan.ts";

/** Room for the release, the packages and an empty cluster. */
const MIN_FREE_BYTES = 1024 ** 3;
/** Half of the time by which certificates are backdated, so that it also holds between any two machines. */
const MAX_CLOCK_OFFSET_MS = 5 * 60_000;
const NAME = /^(?!localhost$|kubernetes$)[a-z0-9]([a-z0-9-]{0,61}[a-z0-9])?$/;
const WILDCARDS = ["0.0.0.0", "*", "[::]"];

/** The cluster that machines join. */
export interface Cluster {
  readonly caHash: string | undefined;
  /** Undefined if the cluster does not exist yet, or does not respond. */
  readonly members: readonly Member[] | undefined;
}

function problem(machine: Machine, message: string, fix: string, id: Problem["id"] = "machine-unsuitable"): Problem {
  return { id, place: machine.destination, message, fix };
}

/** Checks that a machine can run Trireme. */
export function checkSystem(machine: Machine): Problem[] {
  const { system, arch, hasSystemd, missingPrograms, clockOffsetMs, host } = machine.facts;
  if (system !== "Linux" || !["amd64", "arm64"].includes(arch))
    return [problem(machine, `it runs ${system} on ${arch}`, "use a machine with Linux on amd64 or arm64")];
  const found: Problem[] = [];
  if (!hasSystemd) found.push(problem(machine, "systemd is not running", "use a machine that boots with systemd"));
  if (missingPrograms.length > 0) {
    const fix = "install them; on Debian: apt-get install iproute2 util-linux coreutils tar gzip bash";
    found.push(problem(machine, `it lacks ${missingPrograms.join(", ")}`, fix, "missing-program"));
  }
  if (Math.abs(clockOffsetMs) > MAX_CLOCK_OFFSET_MS) {
    const direction = clockOffsetMs > 0 ? "ahead of" : "behind";
    const message = `its clock is ${Math.round(Math.abs(clockOffsetMs) / 60_000)} minutes ${direction} this computer's`;
    found.push(problem(machine, message, "compare `date -u` on both; on the machine: timedatectl set-ntp true"));
  }
  return host === undefined ? [...found, ...checkSpace(machine), ...checkPorts(machine)] : found;
}

export function checkSpace(machine: Machine): Problem[] {
  const { freeBytes } = machine.facts;
  if (!(freeBytes < MIN_FREE_BYTES)) return [];
  const message = `${DATA_DIR} has ${Math.floor(freeBytes / 1024 ** 2)} MiB free, and needs ${MIN_FREE_BYTES / 1024 ** 2}`;
  return [problem(machine, message, "free space on the machine (`df -h /var/lib`)", "disk-full")];
}

function checkPorts(machine: Machine): Problem[] {
  const ports = [...requiredPorts(machine.role === "node" ? "node" : undefined), ...INGRESS_PORTS];
  return ports.flatMap(([port, purpose]) => {
    const listener = machine.facts.listeners.find(
      (one) => one.port === port && [machine.address, ...WILDCARDS].includes(one.address),
    );
    if (listener === undefined) return [];
    const fix = `stop that program, or move it to another port or address; \`ss -ltnp 'sport = :${port}'\` shows it`;
    return [problem(machine, `${port} (${purpose}) is in use by ${listener.program}`, fix, "port-in-use")];
  });
}

/** Checks that names and addresses are valid, and unique among the machines and the cluster's members. */
export function checkIdentities(machines: readonly Machine[], members: readonly Member[] = []): Problem[] {
  return machines.flatMap((machine, at) => {
    const { name, address, destination, facts } = machine;
    const rename = `name the machine in the command: NAME=${destination}`;
    const network = "select the network that connects the machines with --network CIDR";
    const found: Problem[] = [];
    if (!NAME.test(name)) found.push(problem(machine, `"${name}" cannot be the name of a machine`, rename));
    if (address === "") {
      const message = `it has no suitable IPv4 address; it has ${facts.interfaces.join(", ") || "none"}`;
      return [...found, problem(machine, message, network)];
    }
    // A machine with a host key may be recorded already, if its join was interrupted.
    const isSelf = (one: Member): boolean => facts.hasHostKey && one.name === name && one.address === address;
    for (const other of machines.slice(0, at)) {
      if (other.address === address)
        found.push(
          problem(machine, `${other.destination} also has ${address}`, `list each machine once, or ${network}`),
        );
      else if (other.name === name)
        found.push(problem(machine, `${other.destination} is also named "${name}"`, rename));
    }
    for (const other of members.filter((one) => (one.name === name || one.address === address) && !isSelf(one))) {
      const remove = `if that machine is lost, run \`tri cluster add ${destination} --replace ${other.name}\``;
      const message = `the cluster already has a ${other.role} "${other.name}" at ${other.address}`;
      found.push(problem(machine, message, other.address === address ? remove : `${rename}; ${remove}`));
    }
    return found;
  });
}

/** Checks that the ranges of a cluster overlap no route of the machines that join it. */
export function checkRanges(machines: readonly Machine[], ranges: Ranges, isNew: boolean): Problem[] {
  const overlapping = machines.filter(
    ({ facts }) => facts.host === undefined && overlapsOf(ranges, facts.routes).length > 0,
  );
  if (isNew) {
    try {
      // All routes are passed, so that the suggested ranges suit every machine.
      checkNewRanges(
        ranges,
        machines.flatMap(({ facts }) => facts.routes),
      );
    } catch (thrown) {
      return problemsOf(thrown, overlapping.map(({ destination }) => destination).join(", "));
    }
  }
  return overlapping.flatMap((machine) =>
    overlapsOf(ranges, machine.facts.routes)
      .filter(({ isSummary }) => !isSummary)
      .map(({ message }) => problem(machine, message, "remove the route, or use another machine", "range-overlap")),
  );
}

/** Checks that a machine belongs to no cluster, or to this one with the requested name and role. */
export function checkMembership(machine: Machine, { caHash, members }: Cluster): Problem[] {
  const { host } = machine.facts;
  if (host === undefined) return [];
  const erase = machine.facts.version === undefined ? `rm -rf ${DATA_DIR}` : "tri uninstall --purge --yes";
  const fix = `to delete all its data, volumes included, run as root on the machine: ${erase}`;
  const subject = `${host.role} "${host.name}"`;
  if (machine.facts.caHash !== caHash)
    return [problem(machine, `it is ${subject} of another cluster, named "${host.cluster}"`, fix)];
  if (members?.some(({ name }) => name === host.name) === false)
    return [problem(machine, `it has the data of ${subject}, which was removed from the cluster`, fix)];
  if (host.name === machine.name && host.role === machine.role) return [];
  const message = `it is already ${subject}, and cannot become ${machine.role} "${machine.name}"`;
  return [problem(machine, message, `run \`tri cluster remove ${host.name} --purge\` first`)];
}

/** Checks that `create` continues its own work if its first machine has a cluster, and does not extend another. */
export function checkRepetition(
  first: Machine,
  machines: readonly Machine[],
  { members = [] }: Cluster,
  options: ServerOptions,
): Problem[] {
  const { host, startedWith } = first.facts;
  if (host === undefined) return [];
  const isForeign = startedWith === undefined || members.some(({ name }) => !machines.some((one) => one.name === name));
  if (isForeign && machines.some(({ facts }) => facts.host === undefined)) {
    const fix = `to add machines to that cluster, run \`tri cluster add --via ${first.destination} MACHINE...\``;
    return [problem(first, `it is ${host.role} "${host.name}" of the existing cluster "${host.cluster}"`, fix)];
  }
  const fixed = [
    ["--cluster-name", options.clusterName, host.cluster],
    ["--pod-cidr", options.podCidr, host.podCidr],
    ["--service-cidr", options.serviceCidr, host.serviceCidr],
  ];
  return fixed
    .filter(([, wanted, actual]) => wanted !== undefined && wanted !== actual)
    .map(([flag, , actual]) =>
      problem(first, `its cluster was created with ${flag} ${actual}, which cannot change`, `use ${flag} ${actual}`),
    );
}

/** Checks that a destination leads to the member that it is recorded for. */
export function checkIsMember(machine: Machine, caHash: string | undefined): Problem[] {
  const { facts, role, name } = machine;
  if (facts.host?.name === name && facts.caHash === caHash) return [];
  const fix = `correct the ssh configuration; if the machine is lost, run \`tri cluster remove ${name} --force\``;
  return [problem(machine, `it is not ${role} "${name}" of this cluster`, fix)];
}

/** Checks that the remaining servers have a quorum once these are removed. `running` are names of servers. */
export function checkRemoval(
  members: readonly Member[],
  names: readonly string[],
  running: readonly string[],
): Problem[] {
  const left = members.filter(({ role, name }) => role === "server" && !names.includes(name));
  const down = left.filter(({ name }) => !running.includes(name)).map(({ name }) => name);
  if (left.length === 0) {
    const fix = "to delete the cluster, run `tri uninstall --purge` on each machine";
    return [{ id: "conflict", message: "a cluster needs at least one server", fix }];
  }
  if (down.length * 2 < left.length) return [];
  const message = `the remaining servers would have no quorum, because these are down: ${down.join(", ")}`;
  return [
    { id: "conflict", message, fix: `start them, or first run \`tri cluster remove ${down.join(" ")} --force\`` },
  ];
}

/** Checks that a member runs, and that `version` is not older than its own. */
export function checkUpgrade(machine: Machine, version: string): Problem[] {
  const { isRunning, version: installed = "0.0.0" } = machine.facts;
  const unit = machine.role === "server" ? "trireme-server" : "trireme-agent";
  const found = checkSpace(machine);
  if (!isRunning) found.push(problem(machine, `${unit} is not running`, `run on the machine: systemctl start ${unit}`));
  if (compareVersions(version, installed) < 0) {
    const message = `it runs ${installed}, and a downgrade to ${version} is not supported`;
    found.push(problem(machine, message, `pass --release with ${installed} or newer`, "invalid-release"));
  }
  return found;
}

/** Orders versions of the form `1.2.3[-rc.1]`. A pre-release precedes its release. */
export function compareVersions(a: string, b: string): number {
  const split = (version: string): string[] => /^([^-+]*)-?([^+]*)/.exec(version)!.slice(1);
  const [coreA = "", preA = ""] = split(a);
  const [coreB = "", preB = ""] = split(b);
  const compare = (x: string, y: string): number => x.localeCompare(y, "en", { numeric: true });
  return compare(coreA, coreB) || Number(preA === "") - Number(preB === "") || compare(preA, preB);
}
