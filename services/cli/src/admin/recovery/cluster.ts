/** Brings back the images, volumes and services of a cluster whose state was restored from a repository. */
import { existsSync } from "node:fs";
import { connect } from "node:tls";
import { NODES, type Node, PODS, internalIpv4, isNodeReady } from "@trireme/api";
import { errorFrom, reasonOf } from "@trireme/base";
import type { ApiClient } from "@trireme/client";
import { isPullFailure } from "@trireme/diagnosis";
import { claimKeyOf, homeOf, isBackedUpKind, snapshotsOf } from "@trireme/contracts";
import { type Machine, NOT_A_MEMBER, PORTS, waitReady } from "@trireme/machine";
import {
  type Problem,
  type ProjectPlan,
  describeSilentNodes,
  groupVolumes,
  listAll,
  markLost,
  planProjects,
  readFacts,
  removeLostMachine,
  restoreProject,
  unrestoredProblem,
  unsavedProblem,
  volumesLostWithCluster,
} from "@trireme/operations";
import { checkAgent } from "@trireme/pki";
import { type Access, ignoreNotFound } from "../../shared/access/access.ts";
import { readRepository } from "../backup/to-repository.ts";
import { CliError, cliError } from "../../shared/errors/problem.ts";
import { printLine } from "../../kubectl/objects/output.ts";
import type { Progress } from "../../shared/progress.ts";
import {
  patchSettings,
  readCredentials,
  writeCredentials,
  s3Credentials,
} from "../../projects/volumes/backup-settings.ts";
import { restoreImages } from "./images.ts";
import { awaitWorkloads } from "./steps.ts";
import { waitUntil } from "./wait.ts";

/** A node that does not complete a handshake within this time is silent. */
const PROBE_MS = 10_000;

export interface RestoredCluster {
  readonly root: string;
  readonly server: Machine;
  /** The nodes on this machine. */
  readonly hosts: readonly Machine[];
}

/** Throws unless the user agrees. */
type Confirm = (consequence: string) => Promise<void>;

export async function restoreData(
  access: Access,
  cluster: RestoredCluster,
  confirm: Confirm,
  progress: Progress,
): Promise<void> {
  const { client } = access;
  const { root, server, hosts } = cluster;
  if (hosts.length === 0) {
    throw cliError("usage", "the cluster's state is restored, but it has no node for the volumes and images", {
      fix: "add one with `tri up --nodes 1`, and run this command again",
    });
  }
  const own = hosts.map(({ name }) => name);
  const isOwn = ({ metadata }: Node): boolean => own.includes(metadata.name);
  // The repository may have another address or key by now.
  const credentials = new Map([...(await readCredentials(client)), ...s3Credentials(root, process.env)]);
  await writeCredentials(client, credentials);
  await patchSettings(client, { data: { "backup.repository": root } });

  const others = (await listAll(client, NODES)).filter((node) => !isOwn(node));
  await removeSilentNodes(client, others, { server, confirm, progress });
  // The restored status of a node says nothing about its new agent.
  await Promise.all(hosts.map(waitReady));
  await waitUntil(`${own.join(", ")} are ready`, async () => {
    return (await listAll(client, NODES)).filter(isOwn).filter(isNodeReady).length === own.length;
  });

  const facts = await readFacts(client);
  const isElsewhere = (name: string): boolean =>
    !own.includes(name) && facts.nodes.some((it) => it.metadata.name === name);
  const lost = volumesLostWithCluster(facts, (node, path) => !isElsewhere(node) && !existsSync(path));
  await markLost(client, lost);
  for (const volume of facts.volumes.filter((one) => one.status?.phase === "Bound" && !lost.includes(one)))
    printLine(`volume ${claimKeyOf(volume)} keeps its present data`);

  const options = { client, nodes: facts.nodes.filter(isOwn), progress };
  const problems = await readRepository({ root, path: "images", credentials, dir: server.dir }, (repository, folder) =>
    restoreImages(repository, folder, options),
  );
  await replacePodsWithoutImage(client);
  const sets = groupVolumes(lost.filter(isBackedUpKind), facts).map((volumes) => {
    const homes = volumes.filter(({ spec }) => spec.nodeAffinity).map(homeOf);
    return { volumes, node: own.find((name) => homes.includes(name)) ?? own[0]! };
  });
  // The repository may have snapshots that the saved state does not list. If it has none, the others still return.
  const { listed = [], unlisted = [] } = Object.groupBy(sets, ({ volumes }) =>
    volumes.every((one) => snapshotsOf(one).length > 0) ? "listed" : "unlisted",
  );
  for (const some of [listed, ...unlisted.map((set) => [set])]) {
    const restores = planProjects(some, facts, false, Date.now()).map((plan) => restoreNewest(client, plan, progress));
    problems.push(...(await Promise.all(restores)).flat());
  }
  problems.push(...lost.filter((volume) => !isBackedUpKind(volume)).map(unsavedProblem));
  if (problems.length > 0) throw new CliError(problems, { outcome: "the cluster runs; all else is restored" });
  await awaitWorkloads(access, progress);
}

/** Restores the newest set in the repository. If its upload was cut short, restores the newest one that is listed. */
async function restoreNewest(client: ApiClient, plan: ProjectPlan, progress: Progress): Promise<Problem[]> {
  const { name, restore, warnings } = plan;
  const { backup, ...newest } = restore;
  const place = restore.volumes.map((claim) => `${name}/${claim}`).join(", ");
  warnings.forEach(printLine);
  try {
    await progress.step(`restore ${place}`, () =>
      restoreProject(client, name, newest, printLine).catch((thrown: unknown) => {
        if (backup === undefined || reasonOf(thrown) !== "NoCommonSnapshot") throw thrown;
        return restoreProject(client, name, restore, printLine);
      }),
    );
    return [];
  } catch (thrown) {
    return [unrestoredProblem(name, restore, errorFrom(thrown).message)];
  }
}

/** Removes the `nodes` that do not respond, once the user has confirmed that. A firewall can silence a running node. */
export async function removeSilentNodes(
  client: ApiClient,
  nodes: readonly Node[],
  { confirm, progress, server }: { server: Pick<Machine, "address">; confirm: Confirm; progress: Progress },
): Promise<void> {
  const responses = await Promise.all(nodes.map(isAlive));
  const names = nodes.map(({ metadata }) => metadata.name);
  const silent = names.filter((_, i) => !responses[i]);
  for (const name of names.filter((_, i) => responses[i])) {
    progress.note(
      `warning: a node responds at the address of ${name}, so the volumes of ${name} are not restored.\n` +
        `  If it does not reconnect, run there: tri agent --join ${server.address} --install\n` +
        `  If its data is lost, run here: tri node recover ${name}`,
    );
  }
  if (silent.length === 0) return;
  await confirm(describeSilentNodes(silent, await readFacts(client)));
  await Promise.all(
    silent.map((name) => progress.step(`remove ${name}`, () => removeLostMachine(client, name, progress.note))),
  );
}

/** Whether the node's agent or perimeter responds. A forged response could only keep its volumes from being restored. */
function isAlive(node: Node): Promise<boolean> {
  const host = internalIpv4(node) ?? "";
  const socket = connect({ host, port: PORTS.agentHttps, rejectUnauthorized: false, timeout: PROBE_MS });
  return new Promise<boolean>((resolve) => {
    // oxlint-disable-next-line no-restricted-properties -- a client that sends nothing
    socket.on("secureConnect", () => resolve(!checkAgent(node.metadata.name, host, socket.getPeerCertificate())));
    socket.on("error", ({ code }: NodeJS.ErrnoException) => resolve(code === NOT_A_MEMBER));
    socket.on("timeout", () => resolve(false));
  }).finally(() => socket.destroy());
}

/** Pods that started before their image was back would wait for the rest of their backoff. */
async function replacePodsWithoutImage(client: ApiClient): Promise<void> {
  for (const { metadata, status } of await listAll(client, PODS)) {
    const containers = [...(status?.initContainerStatuses ?? []), ...(status?.containerStatuses ?? [])];
    if (!containers.some(({ state }) => isPullFailure(state?.waiting?.reason ?? ""))) continue;
    if (!metadata.ownerReferences?.some(({ controller, kind }) => controller && kind !== "Job")) continue;
    await ignoreNotFound(client.resource(PODS, metadata.namespace).delete(metadata.name));
  }
}
