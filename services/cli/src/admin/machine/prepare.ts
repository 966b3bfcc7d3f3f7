import { existsSync, rmSync } from "node:fs";
import { jsonEqual } from "@trireme/api";
import { TriremeError, errorFrom } from "@trireme/base";
import {
  type HostFile,
  type JoinOptions,
  type Machine,
  type Ranges,
  changeAddress,
  createCluster,
  createServerIdentities,
  defaultRouteAddress,
  hasLostStore,
  isLocalAddress,
  joinCluster,
  killGroup,
  knownServers,
  readHostFile,
  readLivePid,
  readSupervisorSpec,
  reconnectNode,
  removedReason,
  replacementOf,
  serversFileOf,
  specFileOf,
  stopProcesses,
  storeFounder,
  terminateGroups,
  writeHostFile,
} from "@trireme/machine";
import { canMove, moveCommands, rejoinCommands } from "../../shared/addresses/move.ts";
import { damageText, fixText, machineDamage } from "../../shared/addresses/store-damage.ts";
import { checkNewRanges, checkUnchanged, newRanges, overlapsOf, readRoutes } from "../../shared/addresses/ranges.ts";
import { cliError } from "../../shared/errors/problem.ts";
import type { Progress } from "../../shared/progress.ts";
import { checkNewNode, defaultAddress } from "./defaults.ts";
import { installedUnit, stopSupervisor } from "./install.ts";
import { findPrograms } from "../../shared/host/programs.ts";
import { recordMove } from "./record-move.ts";
import { closePorts } from "./run.ts";
import { announceRestart } from "../../shared/host/upgrade-host.ts";

/** The usual grace period of a pod. */
const STOP_PODS_MS = 30_000;

export const DEFAULT_CLUSTER = "trireme";

/** What a command requests beyond the machine's description. */
export interface StartRequest {
  /** Name of the cluster, if the command sets one. */
  readonly cluster: string | undefined;
  readonly ranges: Partial<Ranges>;
  readonly join: JoinOptions | undefined;
  /** `--join` without a token: a server of the cluster that a node has already joined. */
  readonly server: string | undefined;
  readonly install: boolean;
}

/**
 * Returns the machine's host file. The first start creates it, by joining a cluster or creating one. Later starts apply
 * changed options. Affected processes are stopped before the file is written, so an interrupted start can be repeated.
 */
export async function prepareMachine(host: Machine, request: StartRequest, progress: Progress): Promise<HostFile> {
  const found = readHostFile(host.dir);
  const removed = removedReason(host);
  if (removed !== undefined) {
    const fix = found === undefined ? removed.remedy : `join it again:\n${rejoinCommands(host, found, undefined)}`;
    throw cliError("server-removed", `server "${host.name}" was ${removed.reason}`, { fix });
  }
  if (found === undefined) return firstStart(host, request, progress);
  const damage = machineDamage(host.dir);
  // Any other damaged store starts: it replaces itself, or finds that its files were repaired.
  if (damage?.fix !== undefined && hasLostStore(host.dir) && knownServers(host.dir, found).length === 1) {
    throw cliError("store-lost", damage.message, { fix: fixText(damage.fix) });
  }
  if (damage !== undefined) progress.note(`warning: ${damageText(damage)}`);
  checkIdentity(host, found, request.cluster);
  checkUnchanged(request.ranges, found);
  const { withNode, externalAddress, tlsSans, cloud } = host;
  const file = { ...found, withNode, externalAddress, tlsSans, cloud };
  if (host.address !== found.address) return move(host, file, request, progress);
  await checkAddress(host, found);
  if (request.server !== undefined) return reconnect(host, file, [request.server]);
  if (externalAddress !== found.externalAddress || !jsonEqual(cloud, found.cloud)) await stopAgent(host, progress);
  // A newer release, another name, or a node that is added to the server may need new certificates.
  if (host.role === "server") await createServerIdentities(host, file);
  if (JSON.stringify(file) !== JSON.stringify(found)) writeHostFile(host.dir, file);
  return file;
}

async function firstStart(host: Machine, request: StartRequest, progress: Progress): Promise<HostFile> {
  if (request.join !== undefined) return join(host, request.join, request.ranges, progress);
  if (host.role === "node") {
    throw new TriremeError(
      "BadRequest",
      `${host.dir} has not joined a cluster: use --join https://SERVER:6443 --token TOKEN (./tri cluster token create on a server)`,
    );
  }
  // `--install` creates the service after the host file.
  if (!request.install && installedUnit(host) !== undefined) {
    const fix =
      "mount its disk, join with --join and --token, or run `tri cluster restore`; for a new cluster, add --install";
    throw cliError("conflict", `the installed server has lost its data directory ${host.dir}`, { fix });
  }
  const ranges = newRanges(request.ranges);
  checkNewRanges(ranges, await readRoutes());
  const created = await createCluster(
    host,
    request.cluster ?? DEFAULT_CLUSTER,
    storeFounder(findPrograms()),
    [],
    ranges,
  );
  const file = await withRoute(created, host.address);
  writeHostFile(host.dir, file);
  return file;
}

function join(host: Machine, options: JoinOptions, wanted: Partial<Ranges>, progress: Progress): Promise<HostFile> {
  return joinCluster(host, options, async (ranges) => {
    checkUnchanged(wanted, ranges);
    for (const { message, isSummary } of overlapsOf(ranges, await readRoutes())) {
      if (isSummary) progress.note(`warning: ${message}; hosts in the cluster's range will be unreachable`);
      else {
        const remove = `tri ${host.role} remove ${host.name}`;
        const fix = `remove the route and run this command again, or cancel the join on a server: ${remove}`;
        throw cliError("range-overlap", message, { fix });
      }
    }
    await stopForNewAddresses(host);
    rmSync(serversFileOf(host), { force: true });
  });
}

/** Throws if a command requests another role, name or cluster name than the host file has. Pure. */
export function checkIdentity(host: Machine, file: HostFile, cluster: string | undefined): void {
  if (file.role !== host.role) {
    const fix =
      file.role === "server"
        ? "to run pods on this server: tri server --with-node --install"
        : "run tri agent; to change the role, run tri node remove and tri uninstall --purge, and join again";
    throw cliError("usage", `${host.dir} belongs to ${file.role} "${file.name}", not to a ${host.role}`, { fix });
  }
  if (cluster !== undefined && cluster !== file.cluster) {
    throw cliError("usage", `--cluster-name ${cluster}: the cluster's name is ${file.cluster} and cannot be changed`, {
      fix: "omit --cluster-name, or create a new cluster",
    });
  }
  if (file.name === host.name) return;
  throw new TriremeError(
    "Conflict",
    `${host.dir} belongs to ${file.role} "${file.name}" at ${file.address}, not to ${host.role} "${host.name}" at ` +
      host.address,
    { fix: "use the same --name and --address, or another --data-dir" },
  );
}

/** Stops a running agent, so that it starts with its new flags. */
async function stopAgent(host: Machine, progress: Progress): Promise<void> {
  if (readLivePid(`${host.dir}/run/agent.pid`) === undefined) return;
  await announceRestart(host).catch((thrown: unknown) => {
    progress.note(`warning: failed to extend the node's grace period: ${errorFrom(thrown).message}`);
  });
  await stopSupervisor(host);
  await stopProcesses(host.dir, ["agent"]);
}

/** Records whether a server has the address of the default route, which it then follows into other networks. */
async function withRoute(file: HostFile, address: string): Promise<HostFile> {
  return { ...file, isOnDefaultRoute: (await defaultRouteAddress()) === address || undefined };
}

/**
 * Throws if the machine has lost its address, because none of its processes could listen. Systemd stops retrying only if
 * another address of the same subnet has replaced it. Otherwise DHCP or a VPN may still provide it.
 */
async function checkAddress({ dir }: Machine, file: HostFile): Promise<void> {
  if (await isLocalAddress(file.address)) return;
  const replacement = replacementOf(file.address);
  // Without a default route, the commands have a placeholder.
  const address = replacement ?? (await defaultAddress().catch(() => "NEW"));
  const commands = moveCommands({ dir, address }, file, knownServers(dir, file));
  const message = `${file.role} "${file.name}" has the address ${file.address}, which is no longer on any interface`;
  throw cliError(replacement === undefined ? "address-not-local" : "address-changed", message, {
    fix: `restore the address, or move to the new one:\n${commands}`,
  });
}

async function move(host: Machine, file: HostFile, request: StartRequest, progress: Progress): Promise<HostFile> {
  const { role, name, address, dir } = host;
  const servers = knownServers(dir, file);
  checkNewNode(name, address);
  if (role === "node" && request.join !== undefined) return join(host, request.join, {}, progress);
  // While the previous address works, another one without --install is more likely a mistake than a move.
  if (!canMove(file, servers) || (!request.install && (await isLocalAddress(file.address)))) {
    throw cliError("address-changed", `${dir} belongs to ${role} "${name}" at ${file.address}, not at ${address}`, {
      fix: `use the same --address, or move to the new one:\n${moveCommands(host, file, servers)}`,
    });
  }
  const inRange = overlapsOf(file, [{ dst: address }])[0];
  if (inRange !== undefined) {
    throw cliError("range-overlap", `${address} is in ${file[inRange.key]}`, { fix: "use another address" });
  }
  if (role === "node") {
    const moved = await reconnect(host, file, request.server ? [request.server] : servers.map((one) => one.address));
    progress.note(`${name} has moved from ${file.address} to ${address}`);
    return moved;
  }
  const others = servers.filter((server) => server.name !== name);
  // The perimeter's SNAT rule still has the lost address.
  if (!(await isLocalAddress(file.address))) await closePorts(dir, { ...file, address }, progress);
  if (others.length > 0) await recordMove(host, others);
  await stopForNewAddresses(host);
  const moved = await changeAddress(host, await withRoute(file, address));
  progress.note(`${name} has moved from ${file.address} to ${address}; export kubeconfigs with the old address again`);
  if (others.length > 0) return moved;
  progress.note(`if the cluster has other nodes, run on each: tri agent --join ${address} --install`);
  return moved;
}

function reconnect(host: Machine, file: HostFile, servers: readonly string[]): Promise<HostFile> {
  return reconnectNode(host, file, servers, () => stopForNewAddresses(host));
}

/** Stops the processes that run with previous addresses. Pods are stopped if their name server, the node, has moved. */
async function stopForNewAddresses(host: Machine): Promise<void> {
  if (!existsSync(specFileOf(host))) return;
  await stopSupervisor(host);
  await stopProcesses(host.dir, ["monitor", "agent", "dns", "control", "store", "nats"]);
  const agent = readSupervisorSpec(host).children.find(({ name }) => name === "agent");
  if (agent === undefined || agent.command.includes(`--address=${host.address}`)) return;
  const pods = `${host.cgroup}/pods`;
  await terminateGroups([pods], STOP_PODS_MS);
  const left = await killGroup(pods);
  if (left.length > 0) throw new TriremeError("Timeout", `failed to kill the pod processes ${left.join(", ")}`);
}
