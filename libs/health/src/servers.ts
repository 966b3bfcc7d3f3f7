/** The health of the control plane, from the status of the servers, which needs no quorum and no write. */
import { type Alert, type Endpoint, internalIpv4 } from "@trireme/api";
import { sh } from "@trireme/diagnosis";
import { type ClusterStatus, QUOTA_PERCENT, type ServerStatus } from "@trireme/contracts";
import { MACHINE_CAUSES, faultOf } from "./evidence.ts";
import type { ClusterFacts, Context, Finding, ServerSample } from "./facts.ts";
import { MAINTENANCE_MS } from "./pod.ts";
import { listed } from "./text.ts";

/** A problem that keeps the controllers from writing reports. */
export type Outage = Omit<Alert, "since" | "cause">;

/** The servers are sampled every 10 s, so a fault of one has an alert within about 30 s. */
const DELAY_MS = { lost: 15_000, degraded: 20_000 };
/** A member that is younger than the interval of the samples, in each of them, keeps restarting. */
const SETTLED_SECONDS = 10;
/** Users are named if they have this share of the bytes of the largest one. */
const LARGE_SHARE = 0.2;

/** The outage if the store works, and the controllers' Lease is not renewed. */
export const NO_CONTROLLERS: Outage = {
  id: "cluster/controllers",
  type: "ControllersDown",
  severity: "Critical",
  summary: "no server runs the controllers",
  reason: "containers keep running, but health is not checked, and nothing is repaired",
  fix: "run `tri doctor` on a server, and read its log/control.log",
};

const doctorOn = ({ address }: ServerStatus): string => sh`ssh ${`root@${address}`} tri doctor`;
const namesOf = (servers: readonly ServerStatus[]): string => servers.map(({ name }) => name).join(", ");
const votersOf = ({ servers }: ClusterStatus): ServerStatus[] => servers.filter(({ isLearner }) => !isLearner);
const majorityOf = (voters: readonly ServerStatus[]): number => Math.floor(voters.length / 2) + 1;

/** Returns the findings of the servers and the store, given those of the `machines`. A majority works. */
export function serverFindings(context: Context, cluster: ClusterFacts, machines: readonly Finding[]): Finding[] {
  const { status, problem, committedBefore = 0 } = cluster.sample ?? {};
  const voters = status ? votersOf(status) : [];
  const working = voters.filter((server) => storeProblemOf(server, committedBefore) === undefined);
  const cost = status && working.length <= majorityOf(voters) ? "; the next lost server stops the API" : "";
  return [
    ...cluster.servers.flatMap((endpoint) => serverFinding(context, endpoint, cluster.sample ?? {}, machines, cost)),
    ...(status ? quotaFinding(context, status) : []),
    ...(problem ? [uncheckedFinding(problem)] : []),
  ];
}

/** `cost` ends the reason if the server does not vote. */
function serverFinding(
  { nodes }: Context,
  endpoint: Endpoint,
  { status, committedBefore = 0 }: ServerSample,
  machines: readonly Finding[],
  cost: string,
): Finding[] {
  const {
    addresses: [address = ""],
    hostname: name = address,
  } = endpoint;
  const node = [...nodes.values()].find((one) => one.metadata.name === name || internalIpv4(one) === address);
  const server = status?.servers.find((one) => one.name === name);
  const isReady = endpoint.conditions?.ready === true;
  const isSilent = server?.version === undefined;
  const isLost = isSilent && !isReady;
  const finding: Finding = {
    id: `server/${name}`,
    type: isLost ? "ServerLost" : "ServerDegraded",
    severity: "Warning",
    summary: `server ${name} is ${isLost ? "down" : "degraded"}`,
    cause: faultOf(machines, node?.metadata.name ?? name, [...MACHINE_CAUSES, "NodeLost"])?.id,
    // A drained machine is expected to restart.
    delayMs: isSilent && node?.spec?.unschedulable ? MAINTENANCE_MS : DELAY_MS[isLost ? "lost" : "degraded"],
    // No grace after a restart of the cluster: the others have started, and redundancy is missing.
    hasNoGrace: true,
  };
  if (isLost) {
    const fix = `start ${name}, or run \`tri doctor\` on it`;
    return [{ ...finding, reason: `it does not respond to the other servers${cost}`, fix }];
  }
  if (server === undefined) return [];
  const ofStore = isSilent ? `it does not respond to ${status!.server}` : storeProblemOf(server, committedBefore);
  const reason = ofStore ? ofStore + cost : otherProblemOf(server, isReady);
  return reason ? [{ ...finding, reason, fix: doctorOn(server) }] : [];
}

/** Returns why a member does not count towards a majority. `committedBefore` is an index that it must have applied. */
function storeProblemOf({ raft }: ServerStatus, committedBefore: number): string | undefined {
  // A member that was removed exits. One text, so that a crash loop causes no writes.
  if (raft === undefined || (raft.uptimeSeconds ?? Infinity) < SETTLED_SECONDS)
    return "its store does not respond or keeps restarting";
  if (raft.diskHangs) return "its disk does not complete the writes of its store";
  if (raft.role === "learner") return "its store is only a learner, and does not vote";
  if (raft.role === "candidate") return "its store has no connection to the leader";
  return raft.appliedIndex < committedBefore ? "its store lags behind the others" : undefined;
}

function otherProblemOf({ isNatsDown }: ServerStatus, isReady: boolean): string | undefined {
  if (!isReady) return "its API is not ready, so clients use the other servers";
  return isNatsDown ? "its NATS server does not respond; without any, changes take longer" : undefined;
}

function uncheckedFinding(problem: string): Finding {
  const summary = "the servers are not checked";
  const reason = `their status cannot be read (${problem})`;
  return {
    id: "cluster/status",
    type: "ServersUnchecked",
    severity: "Warning",
    summary,
    reason,
    fix: "tri doctor",
    delayMs: DELAY_MS.degraded,
  };
}

function quotaFinding({ raised }: Context, status: ClusterStatus): Finding[] {
  const id = "store/quota";
  const percent = Math.max(
    0,
    ...status.servers.map(({ raft }) => (raft?.quotaBytes ? (100 * raft.liveBytes) / raft.quotaBytes : 0)),
  );
  if (percent < QUOTA_PERCENT.warning - (raised.has(id) ? 1 : 0)) return [];
  // Rejected writes leave the store just below their limit.
  const isFull = percent >= QUOTA_PERCENT.users - 1;
  const effect = isFull
    ? "it rejects new objects, and reserves the rest of its quota for running pods"
    : `it has used over ${QUOTA_PERCENT.warning} % of its quota, and rejects new objects at ${QUOTA_PERCENT.users} %`;
  const [severity, summary] = isFull
    ? (["Critical", "the store is full"] as const)
    : (["Warning", "the store is almost full"] as const);
  return [{ id, type: "StoreFilling", severity, summary, ...withLargestUsers(effect, status), delayMs: 0 }];
}

function withLargestUsers(effect: string, { largest = [] }: ClusterStatus): Pick<Alert, "reason" | "fix"> {
  const [first] = largest;
  if (first === undefined) return { reason: `${effect}; delete objects` };
  const names = largest
    .filter(({ bytes }) => bytes >= LARGE_SHARE * first.bytes)
    .map(({ resource, namespace }) => (namespace ? `${resource} in ${namespace}` : resource));
  return {
    reason: `${effect}; delete some of its largest users: ${listed(names)}`,
    fix: first.namespace ? sh`tri get ${first.resource} -n ${first.namespace}` : sh`tri get ${first.resource}`,
  };
}

/** Returns the outage if a member reports that the store rejects writes. No timeout is taken as evidence. */
export function rejectedWrites(status: ClusterStatus): Outage | undefined {
  // The member that has applied the most has the current alarms.
  const [newest] = status.servers.flatMap(({ raft }) => raft ?? []).toSorted((a, b) => b.appliedIndex - a.appliedIndex);
  const alarms = newest?.alarms ?? [];
  const corrupt = alarms.find(({ type }) => type === "CORRUPT");
  if (corrupt !== undefined) {
    const server = status.servers.find(({ raft }) => raft?.memberId === corrupt.memberId);
    return {
      id: `corrupt/${server?.name ?? ""}`,
      type: "StoreCorrupt",
      severity: "Critical",
      summary: `the store of ${server?.name ?? "a server"} is corrupt`,
      reason: "its data differs from that of the others, so nothing can change until its member is replaced",
      fix: server ? doctorOn(server) : "run `tri doctor` on each server",
    };
  }
  const full = { type: "StoreFull", severity: "Critical" } as const;
  if (alarms.length > 0) {
    const explanation = withLargestUsers("it accepts only deletions, so no controller runs", status);
    return { ...full, id: "cluster/quota", summary: "the store has reached its quota", ...explanation };
  }
  const server = status.servers.find(({ raft }) => raft?.diskFull);
  const reason = "its store rejects new objects; free some space";
  return (
    server && {
      ...full,
      id: `full/${server.name}`,
      summary: `the disk of ${server.name} is full`,
      reason,
      fix: doctorOn(server),
    }
  );
}

/**
 * Returns the outage if fewer than a majority of the voters work. A busy member may be late, so callers confirm it with
 * a failed read or an unrenewed Lease.
 */
export function lostMajority(status: ClusterStatus): Outage | undefined {
  const voters = votersOf(status);
  const silent = voters.filter(({ raft }) => raft === undefined);
  const stalled = voters.filter(({ raft }) => raft?.diskHangs);
  const rest = voters.filter(({ raft }) => raft !== undefined && !raft.diskHangs);
  const hasMajority = rest.length >= majorityOf(voters);
  if (hasMajority && rest.some(({ raft }) => raft?.role !== "candidate")) return undefined;
  const causes = [
    silent.length > 0 && `${status.server} gets no response from the store of ${namesOf(silent)}`,
    stalled.length > 0 && `the disk of ${namesOf(stalled)} does not complete writes`,
    hasMajority && `the stores of ${namesOf(rest)} elect no leader`,
  ];
  // A server that responds may return without a loss.
  const present =
    [...stalled, ...silent].find(({ version }) => version !== undefined) ?? (hasMajority ? rest[0] : undefined);
  return {
    id: "cluster/majority",
    type: "MajorityLost",
    severity: "Critical",
    summary: "the majority of the servers is lost",
    reason: `${causes.filter(Boolean).join(", and ")}; containers keep running, but nothing can change`,
    fix: present
      ? `run \`tri doctor\` on ${present.name}`
      : `start or reconnect ${namesOf(silent)}; only if they are lost for good, run \`tri server recover\` on ` +
        `${status.server}, which loses the writes that only they have`,
  };
}

/** Returns the name of the server that a problem is about, if it is about one. */
export function serverOf({ id }: Pick<Alert, "id">): string | undefined {
  return /^(?:server|corrupt|full)\/(.+)$/.exec(id)?.[1];
}

/** Whether a problem is about the servers or the store. */
export const isOfControlPlane = ({ id }: Pick<Alert, "id">): boolean =>
  /^(?:server|corrupt|full|store|cluster)\//.test(id);
