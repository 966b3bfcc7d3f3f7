/** Takes a project back to Docker Compose. Compose creates the containers, and their mounts receive the data. */
import { basename, join } from "node:path";
import { type KubeObject, PERSISTENTVOLUMECLAIMS, type PersistentVolumeClaim } from "@trireme/api";
import { sleep } from "@trireme/base";
import { type Project, isMovedMount, isWithin } from "@trireme/compose";
import { IMPORT_STAGING, ORPHANED_VOLUME, VOLUME_ANNOTATIONS, isStopped, withoutMembers } from "@trireme/contracts";
import { sh } from "@trireme/diagnosis";
import { listMembers, startStopped, stopWorkloads } from "@trireme/release";
import { printLine, printable } from "../../kubectl/objects/output.ts";
import type { Access } from "../../shared/access/access.ts";
import { cliError } from "../../shared/errors/problem.ts";
import { type Progress, formatBytes } from "../../shared/progress.ts";
import { deferSignals } from "../move/cutover.ts";
import { type DockerShell, openDockerShell } from "../move/docker-shell.ts";
import { checkHostNames, checkMountedFolders, namesLostUnderDocker } from "../move/host-names.ts";
import { type MoveLock, lockMove } from "../move/lock.ts";
import { containersOf, dataBehind, labelOf, namesOf } from "../volumes/compose-containers.ts";
import type { ClaimRef } from "../volumes/copy-pod.ts";
import {
  type DockerContainer,
  type DockerData,
  docker,
  isRemoteEngine,
  readDocker,
  usersOfData,
} from "../volumes/docker.ts";
import { type Destination, checkStopped, dockerSource, noDocker, shownSource } from "../volumes/endpoints.ts";
import { DISCARD, FINISH, INSPECT, RECEIVE, SWITCH, stagedArchive } from "../volumes/import-scripts.ts";
import { mountsOf, podSpecOf } from "../volumes/mounts.ts";
import { checkUnused, copyEach, exportVolume, markMove } from "../volumes/transfer.ts";
import { removeServices } from "./remove.ts";
import { listManagedSecrets } from "./secrets.ts";
import { findMachine } from "./storage.ts";

interface MoveOutOptions {
  /** Reads the caller's compose file, with the profiles of these services. */
  readonly readProject: (services: readonly string[]) => Project;
  readonly replace?: boolean | undefined;
  /** The volumes that are not copied. */
  readonly skip?: readonly string[] | undefined;
  readonly confirm: (consequence: string) => Promise<void>;
  readonly progress: Progress;
}

interface Copy {
  readonly claim: ClaimRef;
  readonly data: DockerData;
}

/** Docker's side of an export. */
interface Target {
  readonly containers: readonly DockerContainer[];
  readonly copies: readonly Copy[];
  readonly shell: DockerShell;
}

export async function moveOut(access: Access, project: string, options: MoveOutOptions): Promise<void> {
  const { client } = access;
  const { progress } = options;
  const members = await listMembers(client, project);
  if (!members.some(podSpecOf))
    throw cliError("not-found", `${project} has no services on this cluster`, { fix: "see `tri status`" });
  await using lock = await lockMove(client, project, progress);
  const before = await readDocker();
  if (before === undefined) throw noDocker(project);
  checkStopped(namesOf(containersOf(project, before).filter(({ isRunning }) => isRunning)), `the data of ${project}`);
  for (const line of await lackingUnderCompose(access, project, members)) progress.note(printable(line));
  await options.confirm(`This stops ${project} on the cluster, and copies its volumes to Docker.`);
  await docker(["compose", "create", "--no-recreate"]);
  const state = (await readDocker())!;
  const containers = containersOf(project, state);
  checkMountedFolders(containers, namesLostUnderDocker(members, containers));
  const file = options.readProject(containers.map((one) => labelOf(one, "service")));
  const { copies, missing } = await planCopies(access, project, members, withMovedMounts(containers, file), options);
  if (missing.length > 0) throw withoutPlace(project, missing);
  if (copies.length > 0) {
    await using shell = await openDockerShell();
    for (const { claim, data } of copies) {
      const name = shownSource(dockerSource(data));
      checkStopped(usersOfData(state, data), name);
      // Docker fills a new volume from the image.
      const isNew = data.type === "volume" && !before.volumes.includes(data.source);
      if ((await shell.run(data, INSPECT)) !== "empty" && !isNew && !options.replace)
        throw cliError("file-exists", `${name} already has data`, {
          place: `volume ${claim.name}`,
          fix: "add --replace to overwrite it",
        });
    }
    await copyStopped(access, members, { copies, shell, containers }, lock, progress);
  }
  await lock.check();
  // On one machine, Compose needs the published ports.
  await removeServices(client, project, members);
  const [first] = containers;
  const folder = printable(first ? labelOf(first, "project.working_dir") : ".");
  printLine(`${project} is down on the cluster, which keeps its volumes; run \`docker compose up -d\` in ${folder}`);
}

function withoutPlace(project: string, volumes: readonly string[]): Error {
  const skip = volumes.map((name) => `--skip ${name}`).join(" ");
  return cliError("conflict", `Docker has no place for the data of ${volumes.join(", ")}, so nothing was stopped`, {
    fix: [
      `to copy it by hand, run \`tri stop -p ${project}\` and \`tri volume export VOLUME FOLDER\`, and put the files in place;`,
      `then, or to leave without this data, run this command again with ${skip}`,
    ].join("\n"),
  });
}

/** Replaces no folder until all have arrived. Starts the services again after a failure. */
async function copyStopped(
  { client }: Access,
  members: readonly KubeObject[],
  { containers, copies, shell }: Target,
  lock: MoveLock,
  progress: Progress,
): Promise<void> {
  const running = members.filter((one) => podSpecOf(one) && !isStopped(one)).map((object) => ({ object }));
  const folders = copies.filter(({ data }) => data.file === undefined);
  const lostNames = namesLostUnderDocker(members, containers);
  const receive = async ({ claim, data }: Copy): Promise<void> => {
    // A mounted file cannot be renamed, and its staging folder ends with the container.
    const install = data.file === undefined ? "" : sh`cat ${`${IMPORT_STAGING}/new/data/${data.file}`} >./${data.file}`;
    const destination: Destination = {
      async write(entries) {
        await shell.run(data, `${RECEIVE}\n${install}`, stagedArchive(checkHostNames(entries, lostNames)));
      },
    };
    await checkUnused(claim);
    const bytes = await exportVolume(claim, destination, progress);
    printLine(`volume ${claim.name}: copied ${formatBytes(bytes)} to ${shownSource(dockerSource(data))}`);
  };
  await lock.check();
  using signals = deferSignals();
  try {
    const unconfirmed = await stopWorkloads(client, running, { sleep, report: printLine });
    for (const { message } of unconfirmed) printLine(`warning: ${message}`);
    await signals.race(() => copyEach(folders, receive));
    await lock.check();
    for (const copy of copies) if (!folders.includes(copy)) await receive(copy);
    // A release may have started the services again.
    for (const { claim } of copies) await checkUnused(claim);
    await copyEach(folders, ({ data }) => shell.run(data, `${SWITCH}\n${FINISH}`));
    for (const { claim } of copies) await markMove(claim, "unconfirmed", () => lock.check());
  } catch (thrown) {
    progress.note("warning: Docker's data may be incomplete; do not start Compose before an export has succeeded");
    await lock.check();
    const now = await listMembers(client, copies[0]!.claim.namespace);
    const stopped = now.filter(({ metadata }) => running.some(({ object }) => object.metadata.uid === metadata.uid));
    await startStopped(
      client,
      stopped.map((object) => ({ object })),
      printLine,
    );
    await Promise.allSettled([copyEach(folders, ({ data }) => shell.run(data, DISCARD))]);
    throw thrown;
  }
}

/** Returns the containers with only the mounts that may receive data. The file decides, since a tenant writes the pods. */
function withMovedMounts(containers: readonly DockerContainer[], file: Project): DockerContainer[] {
  return containers.map((one) => ({
    ...one,
    mounts: one.mounts.filter((mount) => isMovedMount(file, labelOf(one, "service"), mount)),
  }));
}

/** Finds the place in Docker of each claim that the services write. `missing` names the data that has none. */
export async function planCopies(
  access: Access,
  namespace: string,
  members: readonly KubeObject[],
  containers: readonly DockerContainer[],
  { progress, skip = [] }: Pick<MoveOutOptions, "progress" | "skip">,
): Promise<{ copies: Copy[]; missing: string[] }> {
  const { client } = access;
  const { items } = await client.resource<PersistentVolumeClaim>(PERSISTENTVOLUMECLAIMS, namespace).list();
  const unknown = skip.find((name) => !items.some(({ metadata }) => metadata.name === name));
  if (unknown !== undefined)
    throw cliError("not-found", `${namespace} has no volume "${unknown}"`, { fix: "see `tri volume ls`" });
  const wanted = items.filter(({ metadata }) => !skip.includes(metadata.name));
  const specs = members.map((one) => podSpecOf(withoutMembers(one)));
  const isSameMachine = !isRemoteEngine() && (await findMachine(access)) !== undefined;
  const missing: string[] = [];
  const copies = wanted.flatMap(({ metadata: { name, annotations = {} }, spec }) => {
    const sources = (annotations[VOLUME_ANNOTATIONS.source] ?? "").split("\n");
    if (!spec.volumeName || annotations[VOLUME_ANNOTATIONS.nfs] || sources.includes(ORPHANED_VOLUME)) return [];
    const named = sources.flatMap((one) => /^(?:volume|docker):(.+)/.exec(one)?.[1] ?? []);
    const mounts = specs.flatMap((one) => mountsOf(one, name));
    if (named.length === 0 && mounts.length > 0 && !mounts.some(({ isWritable }) => isWritable)) return [];
    const data =
      dataBehind(name, specs, containers) ??
      dataBehind(name, specs, containers, basename(sources[0]!.replace(/^file:/, "")));
    if (isSameMachine && data && data.source === annotations[VOLUME_ANNOTATIONS.folder]) return [];
    const isFound = data && (named.length === 0 || named.some((one) => data.source.endsWith(one)));
    if (!isFound && mounts.some(({ subPath }) => subPath === undefined)) {
      throw cliError("conflict", `no Docker container of ${namespace} mounts the counterpart of volume ${name}`, {
        fix: "run `docker compose create` with the files and profiles that are deployed, then this command again",
      });
    }
    if (isFound && mayReplace(data, containers)) return { claim: { client, namespace, name }, data };
    if (mounts.length > 0 && !sources[0]!.startsWith("configuration:")) missing.push(name);
    else progress.note(`warning: volume ${name} is not copied; \`tri volume export ${name} FOLDER\` saves it`);
    return [];
  });
  return { copies, missing };
}

/** Whether data is a volume of the project, or its containers can write it. A tenant controls the pods' mounts. */
function mayReplace({ source }: DockerData, containers: readonly DockerContainer[]): boolean {
  const holdsProject = (path: string): boolean =>
    containers.some((one) => `${labelOf(one, "project.working_dir")}/`.startsWith(join(path, "/")));
  // The folder of the project has newer code and compose files than its copy.
  if (holdsProject(source)) return false;
  // In a folder that a tenant fills, the path may be a link to anywhere, which Docker would follow.
  const isAround = ({ isWritable, source: outer }: DockerContainer["mounts"][number]): boolean =>
    isWritable && outer !== source && isWithin(source, outer) && !holdsProject(outer);
  if (containers.some(({ mounts }) => mounts.some(isAround))) return false;
  return containers.some(
    (one) =>
      source.startsWith(`${labelOf(one, "project")}_`) ||
      one.mounts.some((mount) => mount.source === source && mount.isWritable),
  );
}

async function lackingUnderCompose({ client }: Access, project: string, members: readonly KubeObject[]) {
  const named = (kind: string): string[] => members.flatMap((one) => (one.kind === kind ? one.metadata.name : []));
  const secrets = (await listManagedSecrets(client, project)).flatMap(({ data = {} }) => Object.keys(data));
  return [
    ...secrets.map((name) => `Compose lacks the stored secret ${name}; provide it in .env or as a file`),
    ...named("Ingress").map(
      (name) => `Compose lacks the hosts and certificates of ${name}, unless the file has a proxy`,
    ),
    ...named("CronJob").map((name) => `Compose lacks the schedule of ${name}, and runs it once at each start`),
  ];
}
