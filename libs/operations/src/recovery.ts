/** The recovery of a node, and the steps that it shares with that of a cluster. Each can be repeated. */
import * as api from "@trireme/api";
import { errorFrom } from "@trireme/base";
import { VOLUME_HAS_DATA, claimKeyOf, snapshotsOf } from "@trireme/extensions";
import { type Role, keepsServing, readMachineRecord, removeLostMachine } from "./machines.ts";
import { type Api, type Print, type Problem, type Progress, problemError, problemsError } from "./port.ts";
import {
  type RecoveryFacts,
  type VolumeSet,
  describePlan,
  homeOf,
  placeVolumes,
  volumesLostWith,
} from "./recovery-plan.ts";
import { restoreClaims } from "./replace.ts";

export const WORKLOADS = [api.DEPLOYMENTS, api.STATEFULSETS, api.DAEMONSETS];

export interface RecoveryPlan extends ReturnType<typeof describePlan> {
  readonly name: string;
  readonly role: Role;
  readonly sets: readonly VolumeSet[];
  readonly unsaved: readonly api.PersistentVolume[];
  /** The namespaces of the services that the machine has run. */
  readonly namespaces: Set<unknown>;
  /** The question before the recovery. */
  readonly consequence: string;
}

/** Changes nothing. Throws if the machine is not lost. `to` selects the node for all volumes. */
export async function planRecovery(client: Api, name: string, progress: Progress, to?: string): Promise<RecoveryPlan> {
  const facts = await readFacts(client);
  const lost = volumesLostWith(name, facts);
  const earlier = facts.volumes.filter(({ metadata }) => metadata.annotations?.[api.LOST_WITH] === name);
  const pods = facts.pods.filter(({ spec }) => spec.nodeName === name);
  const record = await readMachineRecord(client, name);
  const role = record?.data?.["role"] === "server" ? "server" : "node";
  // A server that runs no pods has no Node, whose condition would show that it is lost.
  const isRemoved = record === undefined && [...lost, ...earlier, ...pods].length > 0;
  if (!isRemoved && !facts.nodes.some(({ metadata }) => metadata.name === name)) {
    throw problemError("not-found", `the cluster has no node "${name}"`, { fix: "see `tri get nodes`" });
  }
  const address = record?.data?.["address"];
  if (
    role === "server" &&
    (await progress.step(`check whether ${name} is down`, () => keepsServing(client, address)))
  ) {
    throw problemError("conflict", `server "${name}" still serves the API, so its machine is not lost`, {
      fix: "run `tri doctor` on it",
    });
  }
  const { saved = [], unsaved = [] } = Object.groupBy(lost, (one) => (snapshotsOf(one)[0] ? "saved" : "unsaved"));
  const sets = placeVolumes(saved, facts, to);
  const users = [...[...lost, ...earlier].map(({ spec }) => spec.claimRef), ...pods.map(({ metadata }) => metadata)];
  const namespaces = new Set(users.map((one) => one?.namespace));
  const consequence =
    `This removes ${role} ${name} from the cluster.` +
    (saved.length > 0 ? " What was written after these copies is lost." : "") +
    (unsaved.length > 0 ? ` The services of ${unsaved.map(claimKeyOf).join(", ")} stay down.` : "");
  return { name, role, sets, unsaved, namespaces, consequence, ...describePlan(sets, unsaved, Date.now()) };
}

/** Removes the machine and restores its volumes. `leaveStore` runs beside the restores, and returns its failures. */
export async function runRecovery(
  client: Api,
  { name, role, sets, unsaved }: RecoveryPlan,
  progress: Progress,
  print: Print,
  leaveStore: () => Promise<Problem[]> = async () => [],
): Promise<void> {
  // The machine may have returned during the prompt, or another client may have restored a volume, which now has newer data.
  const lost = volumesLostWith(name, await readFacts(client));
  const isLost = ({ metadata }: api.PersistentVolume): boolean => lost.some((one) => one.metadata.uid === metadata.uid);
  if (!sets.every(({ volumes }) => volumes.every(isLost))) {
    throw problemError("conflict", `a volume has left ${name} since the plan was made`, {
      fix: "start the recovery again, for a new plan",
    });
  }
  await markLost(client, lost);
  const writers = await progress.step(`remove ${name}`, () => removeLostMachine(client, name, role, progress.note));
  const failures = await Promise.all([restoreSets(client, sets, progress, print), leaveStore()]);
  const problems = [...failures.flat(), ...unsaved.map(unsavedProblem), ...writers.map(writerProblem)];
  if (problems.length > 0) throw problemsError(problems, { outcome: `${name} is removed; all else is restored` });
}

export async function listAll<T extends api.KubeObject>(client: Api, of: api.Resource<T>): Promise<readonly T[]> {
  return (await client.resource<T>(of).list()).items;
}

export async function listTargets(client: Api, resources: readonly object[]) {
  const lists = (resources as api.Resource[]).map(async (resource) =>
    (await listAll(client, resource)).map((one) => ({
      resource,
      object: { ...one, kind: resource.kind },
      place: `namespace ${one.metadata.namespace}`,
    })),
  );
  return (await Promise.all(lists)).flat();
}

export async function readFacts(client: Api): Promise<RecoveryFacts> {
  const [nodes, pods, claims, volumes, classes, workloads] = await Promise.all([
    listAll(client, api.NODES),
    listAll(client, api.PODS),
    listAll(client, api.PERSISTENTVOLUMECLAIMS),
    listAll(client, api.PERSISTENTVOLUMES),
    listAll(client, api.STORAGECLASSES),
    listTargets(client, [...WORKLOADS, api.JOBS]),
  ]);
  const templates = workloads.map(({ object }) => {
    const { metadata, spec } = object as api.Deployment;
    return { metadata: { ...metadata, labels: spec.template.metadata?.labels ?? {} }, spec: spec.template.spec };
  });
  return { nodes, pods, claims, volumes, classes, templates };
}

/** Keeps a new machine with the name of the lost one from starting services on empty folders. */
export async function markLost(client: Api, volumes: readonly api.PersistentVolume[]): Promise<void> {
  for (const volume of volumes) {
    const body = { metadata: { annotations: { [VOLUME_HAS_DATA]: "true", [api.LOST_WITH]: homeOf(volume) } } };
    await client.resource(api.PERSISTENTVOLUMES).patch(volume.metadata.name, { type: "merge", body });
  }
}

/** Restores all sets, even if some fail. Returns the failures. */
export async function restoreSets(
  client: Api,
  sets: readonly VolumeSet[],
  progress: Progress,
  print: Print,
): Promise<Problem[]> {
  const restore = async ({ volumes, node }: VolumeSet): Promise<Problem[]> => {
    const place = volumes.map(claimKeyOf).join(", ");
    const namespace = volumes[0]!.spec.claimRef!.namespace!;
    const claims = volumes.map(({ spec }) => spec.claimRef!.name!);
    try {
      await progress.step(`restore ${place} on ${node}`, () =>
        restoreClaims(client, namespace, claims, { node }, print),
      );
      return [];
    } catch (thrown) {
      const alone = `tri volume restore ${claims.length > 1 ? "CLAIM" : claims[0]} -n ${namespace} --node ${node}`;
      const fix = `remove the cause, and run this command again. To restore one volume or another --snapshot: \`${alone}\``;
      return [{ id: "backup-failed", place, message: errorFrom(thrown).message, fix }];
    }
  };
  return (await Promise.all(sets.map(restore))).flat();
}

export function unsavedProblem(volume: api.PersistentVolume): Problem {
  const { claimRef, hostPath, local } = volume.spec;
  return {
    id: "not-found",
    place: claimKeyOf(volume),
    message: `the volume has no backup; its only copy is ${(local ?? hostPath)?.path} on ${homeOf(volume)}`,
    fix:
      `join ${homeOf(volume)} again with that folder. To start without the data, run\n` +
      `\`tri delete pvc ${claimRef?.name} -n ${claimRef?.namespace}\`, and apply the project again`,
  };
}

function writerProblem({ metadata: { name, namespace }, spec }: api.Pod): Problem {
  return {
    id: "conflict",
    place: `${namespace}/${name}`,
    message: "the pod may still write its volume, so its replacement waits",
    fix: `once ${spec.nodeName} is powered off, run \`kubectl delete pod ${name} -n ${namespace} --force\``,
  };
}
