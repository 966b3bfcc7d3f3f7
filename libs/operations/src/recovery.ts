/** Plans and requests the recovery of a node, and has the steps that it shares with the recovery of a cluster. */
import * as api from "@trireme/api";
import {
  VOLUME_HAS_DATA,
  claimKeyOf,
  copyRecordOf,
  copyRestoreCommand,
  homeOf,
  partialCopiesOf,
  protectingSnapshots,
} from "@trireme/contracts";
import { awaitFinished, requestName } from "./follow.ts";
import { keepsServing, readMachineRecord } from "./machines.ts";
import { type Api, type Print, type Problem, problemError, problemsError } from "./port.ts";
import {
  type ProjectPlan,
  type RecoveryFacts,
  heldBackupWarnings,
  isTerminating,
  lostCommitWarnings,
  placeVolumes,
  planProjects,
  sharedFolderWarnings,
  standbyWarnings,
  volumesLostWith,
} from "./recovery-plan.ts";

export const WORKLOADS = [api.DEPLOYMENTS, api.STATEFULSETS, api.DAEMONSETS];

export interface RecoveryPlan extends Pick<ProjectPlan, "survivors" | "rows" | "warnings"> {
  /** The request. It permits the restore of surviving volumes only if the plan shows some. */
  readonly spec: api.NodeRecoverySpec;
  readonly isServer: boolean;
  /** The namespaces of the services that the machine has run. */
  readonly projects: readonly api.NodeRecoveryProject[];
  readonly unsaved: readonly api.PersistentVolume[];
  /** Whether the recovery gives up data that only the machine may have. */
  readonly losesData: boolean;
  /** The question before the recovery. */
  readonly consequence: string;
}

/** Changes nothing. Throws if the machine is not lost. The check of a server can take a minute. */
export async function planRecovery(client: Api, wanted: api.NodeRecoverySpec): Promise<RecoveryPlan> {
  const { node: name, to, survivingVolumes } = wanted;
  const facts = await readFacts(client);
  const lost = volumesLostWith(name, facts);
  const earlier = (await listAll(client, api.NODERECOVERIES)).flatMap(({ spec, status }) =>
    spec.node === name ? (status?.projects ?? []) : [],
  );
  const pods = facts.pods.filter(
    ({ metadata, spec }) => spec.nodeName === name && !isTerminating(metadata.namespace, facts),
  );
  const record = await readMachineRecord(client, name);
  const isServer = record?.data?.["role"] === "server";
  if (isServer && (await keepsServing(client, record.data?.["address"]))) {
    throw problemError("conflict", `server "${name}" still serves the API, so its machine is not lost`, {
      fix: "run `tri doctor` on it",
    });
  }
  // A server that runs no pods has no Node, whose condition would show that it is lost.
  const isRemoved = record === undefined && [...lost, ...earlier, ...pods].length > 0;
  if (!isRemoved && !facts.nodes.some(({ metadata }) => metadata.name === name)) {
    throw problemError("not-found", `the cluster has no node "${name}"`, { fix: "see `tri get nodes`" });
  }
  const lostCommits = lostCommitWarnings(name, facts);
  const { saved = [], unsaved = [] } = Object.groupBy(lost, (one) =>
    protectingSnapshots(one, Infinity)[0] ? "saved" : "unsaved",
  );
  const plans = planProjects(placeVolumes(saved, facts, to), facts, survivingVolumes === "Restore", Date.now());
  const survivors = plans.flatMap((one) => one.survivors);
  const losesSurvivors = survivingVolumes === "Restore" && survivors.length > 0;
  const users = [...lost.map(({ spec }) => spec.claimRef), ...pods.map(({ metadata }) => metadata)];
  const namespaces = new Set([...users.map((one) => one?.namespace ?? ""), ...earlier.map((one) => one.name)]);
  return {
    isServer,
    survivors,
    unsaved,
    losesData: lost.length + lostCommits.length > 0,
    spec: { ...wanted, survivingVolumes: losesSurvivors ? "Restore" : "Keep" },
    projects: [...namespaces].map((namespace) => {
      const restore = plans.find((one) => one.name === namespace)?.restore;
      return { name: namespace, ...(restore && { restore }) };
    }),
    rows: [
      ...plans.flatMap(({ rows }) => rows),
      ...unsaved.map((one) => [claimKeyOf(one), "none", "cannot be restored"]),
    ],
    warnings: [
      ...plans.flatMap(({ warnings }) => warnings),
      ...sharedFolderWarnings(saved),
      ...lost.flatMap(copyWarning),
      ...lostCommits,
      ...standbyWarnings(name, facts),
      ...heldBackupWarnings(name, facts),
    ],
    consequence:
      `This removes ${isServer ? "server" : "node"} ${name} from the cluster.` +
      (saved.length > 0 ? " What was written after these copies is lost." : "") +
      (losesSurvivors ? ` That includes the surviving ${survivors.join(", ")}, so that the data matches.` : "") +
      (unsaved.length > 0 ? ` The services of ${unsaved.map(claimKeyOf).join(", ")} stay down.` : ""),
  };
}

/** A recovery restores only backups, which are of one instant for the whole project. */
function copyWarning(volume: api.PersistentVolume): string[] {
  const { copy } = copyRecordOf(volume);
  if (copy === undefined || copy.at <= (protectingSnapshots(volume, Infinity)[0]?.at ?? 0)) return [];
  return [
    `warning: ${claimKeyOf(volume)} has a newer copy; to use it, first run \`${copyRestoreCommand(volume, copy)}\``,
  ];
}

/**
 * Requests a recovery, or follows the one that is running. Throws what was not recovered. `leaveStore` runs once the
 * machine is removed, and returns its failures.
 */
export async function runRecovery(
  client: Api,
  { spec }: RecoveryPlan,
  print: Print,
  leaveStore: () => Promise<Problem[]> = async () => [],
): Promise<void> {
  const recoveries = client.resource<api.NodeRecovery>(api.NODERECOVERIES);
  const { items } = await recoveries.list();
  const running = items.find((one) => one.spec.node === spec.node && !api.isConditionTrue(one.status, "Finished"));
  const metadata = { name: requestName("recover") };
  const request =
    running ?? (await recoveries.create({ apiVersion: "trireme.dev/v1", kind: "NodeRecovery", metadata, spec }));
  const { status } = await awaitFinished(recoveries, request, (live) => print(live.status?.message ?? ""));
  const problems = (status?.problems ?? []).map(({ name, ...problem }) => ({ ...problem, place: name }) as Problem);
  if (status?.reason === "Refused") throw problemsError(problems);
  problems.push(...(await leaveStore()));
  if (problems.length > 0) throw problemsError(problems, { outcome: `${spec.node} is removed; all else is restored` });
}

export async function listAll<T extends api.KubeObject>(client: Api, of: api.Resource<T>): Promise<readonly T[]> {
  return (await client.resource<T>(of).list()).items;
}

export async function listTargets(client: Api, resources: readonly object[]) {
  const lists = (resources as api.Resource[]).map(async (resource) =>
    (await listAll(client, resource)).map((one) => ({
      resource,
      object: { ...one, kind: resource.kind },
      place: `project ${one.metadata.namespace}`,
    })),
  );
  return (await Promise.all(lists)).flat();
}

export async function readFacts(client: Api): Promise<RecoveryFacts> {
  const [nodes, namespaces, pods, claims, volumes, classes, backups, workloads] = await Promise.all([
    listAll(client, api.NODES),
    listAll(client, api.NAMESPACES),
    listAll(client, api.PODS),
    listAll(client, api.PERSISTENTVOLUMECLAIMS),
    listAll(client, api.PERSISTENTVOLUMES),
    listAll(client, api.STORAGECLASSES),
    listAll(client, api.PROJECTBACKUPS),
    listTargets(client, [...WORKLOADS, api.JOBS]),
  ]);
  const templates = workloads.map(({ object }) => {
    const { metadata, spec } = object as api.Deployment;
    const labels = spec.template.metadata?.labels ?? {};
    return { metadata: { ...metadata, labels }, spec: spec.template.spec, replicas: spec.replicas };
  });
  return { nodes, namespaces, pods, claims, volumes, classes, backups, templates };
}

/** Keeps a new machine with the name of the lost one from starting services on empty folders. */
export async function markLost(client: Api, volumes: readonly api.PersistentVolume[]): Promise<void> {
  for (const volume of volumes) {
    const body = { metadata: { annotations: { [VOLUME_HAS_DATA]: "true" } } };
    await client.resource(api.PERSISTENTVOLUMES).patch(volume.metadata.name, { type: "merge", body });
  }
}

export function unsavedProblem(volume: api.PersistentVolume): Problem {
  const { claimRef, hostPath, local } = volume.spec;
  const partial = partialCopiesOf(volume);
  const copy = `its only ${partial ? "complete copy" : "copy"} is ${(local ?? hostPath)?.path} on ${homeOf(volume)}`;
  return {
    id: "not-found",
    place: claimKeyOf(volume),
    message: `the volume has no backup; ${copy}${partial ? `. ${partial}` : ""}`,
    fix:
      `join ${homeOf(volume)} again with that folder. To start without the data, run\n` +
      `\`tri delete volume ${claimRef?.name} -p ${claimRef?.namespace}\`, and then \`tri up\``,
  };
}

export function writerProblem({ metadata: { name, namespace }, spec }: api.Pod): Problem {
  return {
    id: "conflict",
    place: `${namespace}/${name}`,
    message: "the pod may still write its volume, so its replacement waits",
    fix: `once ${spec.nodeName} is powered off, run \`tri delete pod ${name} -p ${namespace} --force\``,
  };
}
