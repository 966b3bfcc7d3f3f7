/** `node recover`: continues without a lost machine. */
import { CONFIGMAPS, type ConfigMap, type Pod } from "@trireme/api";
import { errorFrom } from "@trireme/base";
import { claimKeyOf, snapshotsOf } from "@trireme/extensions";
import { knownServers, readHostFile } from "@trireme/machine";
import { hostRecordName, readTrusted } from "@trireme/pki";
import { type Access, ignoreNotFound } from "../access/access.ts";
import { keepsServing, removeFromStore, removeMachine } from "../access/remove.ts";
import { CliError, type Problem, cliError } from "../errors/problem.ts";
import { localClusterOf } from "../local/api.ts";
import { printLine } from "../objects/output.ts";
import type { Progress } from "../progress.ts";
import { backupWarnings } from "../volumes/backup-notice.ts";
import { describePlan, placeVolumes, volumesLostWith } from "./plan.ts";
import { LOST_WITH, awaitWorkloads, markLost, readFacts, restoreSets, unsavedProblem } from "./steps.ts";

export interface RecoverOptions {
  readonly to?: string | undefined;
  /** The data directory of this machine, if it is a server. */
  readonly serverDir: string | undefined;
  /** Throws unless the user agrees. */
  readonly confirm: (consequence: string) => Promise<void>;
  readonly progress: Progress;
}

export async function recoverNode(access: Access, name: string, options: RecoverOptions): Promise<void> {
  const { client } = access;
  const { progress } = options;
  const facts = await readFacts(client);
  const lost = volumesLostWith(name, facts);
  const earlier = facts.volumes.filter(({ metadata }) => metadata.annotations?.[LOST_WITH] === name);
  const pods = facts.pods.filter(({ spec }) => spec.nodeName === name);
  const record = await ignoreNotFound(client.resource<ConfigMap>(CONFIGMAPS, "kube-system").get(hostRecordName(name)));
  const role = record?.data?.["role"] === "server" ? "server" : "node";
  // A server that runs no pods has no Node, whose condition would show that it is lost.
  const isRemoved = record === undefined && [...lost, ...earlier, ...pods].length > 0;
  if (!isRemoved && !facts.nodes.some(({ metadata }) => metadata.name === name)) {
    throw cliError("not-found", `the cluster has no node "${name}"`, { fix: "see `tri get nodes`" });
  }
  const address = record?.data?.["address"];
  if (
    role === "server" &&
    (await progress.step(`check whether ${name} is down`, () => keepsServing(access, address)))
  ) {
    throw cliError("conflict", `server "${name}" still serves the API, so its machine is not lost`, {
      fix: "run `tri doctor` on it",
    });
  }
  const { saved = [], unsaved = [] } = Object.groupBy(lost, (one) => (snapshotsOf(one)[0] ? "saved" : "unsaved"));
  const sets = placeVolumes(saved, facts, options.to);
  process.stdout.write(describePlan(sets, unsaved, Date.now()));
  await options.confirm(
    `This removes ${role} ${name} from the cluster.` +
      (saved.length > 0 ? " What was written after these copies is lost." : "") +
      (unsaved.length > 0 ? ` The services of ${unsaved.map(claimKeyOf).join(", ")} stay down.` : ""),
  );
  // The machine may have returned during the prompt.
  volumesLostWith(name, await readFacts(client));

  await markLost(client, lost);
  const writers = await progress.step(`remove ${name}`, () => removeMachine(access, name, role, true, progress));
  const failures = await Promise.all([restoreSets(client, sets, progress), leaveStore(access, name, role, options)]);
  const problems = [...failures.flat(), ...unsaved.map(unsavedProblem), ...writers.map(writerProblem)];
  if (problems.length > 0) throw new CliError(problems, { outcome: `${name} is removed; all else is restored` });
  const users = [...[...lost, ...earlier].map(({ spec }) => spec.claimRef), ...pods.map(({ metadata }) => metadata)];
  await awaitWorkloads(access, progress, new Set(users.map((one) => one?.namespace)));
  printLine(`${name} is removed, and its services run on other nodes`);
  for (const line of await backupWarnings(client)) progress.note(line);
}

function writerProblem({ metadata: { name, namespace }, spec }: Pod): Problem {
  return {
    id: "conflict",
    place: `${namespace}/${name}`,
    message: "the pod may still write its volume, so its replacement waits",
    fix: `once ${spec.nodeName} is powered off, run \`kubectl delete pod ${name} -n ${namespace} --force\``,
  };
}

/** Removes the machine's member of the store, if it has one. That needs the keys of another server of this cluster. */
async function leaveStore(access: Access, name: string, role: string, options: RecoverOptions): Promise<Problem[]> {
  const local = localClusterOf(access)?.servers.filter((host) => host.name !== name);
  const dir = local === undefined ? options.serverDir : local[0]?.dir;
  const file = dir === undefined ? undefined : readHostFile(dir);
  const fix = `run \`tri server remove ${name}\` on another server`;
  if (dir === undefined || file === undefined || readTrusted(`${dir}/pki`, "ca") !== access.ca) {
    if (role === "server") options.progress.note(`warning: ${name} still counts for the quorum; ${fix}`);
    return [];
  }
  try {
    const servers = knownServers(dir, file).filter((server) => server.name !== name);
    await removeFromStore({ pkiDir: `${dir}/pki`, servers }, name);
    return [];
  } catch (thrown) {
    return [{ id: "conflict", message: `failed to remove ${name} from the store: ${errorFrom(thrown).message}`, fix }];
  }
}
