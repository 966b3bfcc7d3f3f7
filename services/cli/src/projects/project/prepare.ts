import { randomUUID } from "node:crypto";
import { podSpecOf } from "@trireme/api";
import { projectStore } from "@trireme/client";
import {
  type Preparation,
  keptServices,
  prepareRequest,
  readDestination,
  skippedServices,
  undeclaredNote,
} from "@trireme/release";
import type { Access } from "../../shared/access/access.ts";
import { announceAccess } from "../../shared/compose/announce.ts";
import type { ComposeOptions } from "../../shared/compose/read.ts";
import { printReportIfNew } from "../../shared/compose/report.ts";
import { cliError } from "../../shared/errors/problem.ts";
import { conversionTarget, localClusterOf } from "../../lab/local/api.ts";
import { checkLocalMove } from "../move/local-cluster.ts";
import { areElsewhere, containersOf } from "../volumes/compose-containers.ts";
import { type DockerContainer, isRemoteEngine, readDocker } from "../volumes/docker.ts";
import type { DesiredState } from "./deploy.ts";
import { warnOfHistory } from "./history.ts";
import { readCommit } from "./commit.ts";
import { claimOrigin } from "./origin.ts";
import { type ImageOptions, resolveImages } from "./images.ts";
import { promoteImages, readTestedImages } from "./promotion.ts";
import { readStoredSecrets } from "./secrets.ts";
import type { Source } from "./source.ts";
import { findMachine, readMountedFolders } from "./storage.ts";

export type StorageOptions = Pick<Preparation, "reuseVolume" | "switchVolumes">;

export interface PrepareOptions extends ComposeOptions, ImageOptions, StorageOptions {
  readonly imagesFrom?: string | undefined;
  readonly forceRecreate?: boolean | undefined;
  readonly renewAnonVolumes?: boolean | undefined;
  readonly import?: boolean | undefined;
  /** Whether the command can take over from running Docker containers. */
  readonly mayMove?: boolean | undefined;
  readonly isClusterNamed?: boolean | undefined;
  readonly volumes?: boolean | undefined;
  readonly removeOrphans?: boolean | undefined;
}

/** Returns the desired state of the files on this cluster, and prints the report. Changes no running project. */
export async function prepareDeploy(access: Access, files: Source, options: PrepareOptions): Promise<DesiredState> {
  const { manifests, projectName: name } = files;
  const recreates = options.forceRecreate || options.renewAnonVolumes;
  if (name === undefined && recreates)
    throw cliError("usage", "--force-recreate and -V need a compose file", { fix: "use `tri restart KIND/NAME`" });
  if (name === undefined && options.imagesFrom) throw cliError("usage", "--images-from needs a compose file");
  const changesVolumes = options.renewAnonVolumes || options.reuseVolume?.length || options.switchVolumes?.length;
  if (options.volumes && changesVolumes)
    throw cliError(
      "usage",
      "with -V, --reuse-volume or --switch-volumes, --volumes could delete the data that the services use now",
      {
        fix: "omit --volumes, check the services, and then run `tri up --volumes`",
      },
    );
  if (name === undefined) return { manifests };
  const { client } = access;
  const { imagesFrom, isPlan, progress, removeOrphans = false } = options;
  const inputs = Promise.all([readStoredSecrets(access, name), readMountedFolders(access)]);
  // The server answers while the files are converted. An error is thrown below, after those that explain more.
  const reading = readDestination(client, projectStore(client, name));
  reading.catch(() => undefined);
  const source = files.inCluster(...(await inputs));
  const { machineAddress, target } = conversionTarget(access);
  const draft = source.convert(target)!;
  announceAccess(draft);
  const [destination, commit] = await Promise.all([reading, readCommit(draft.directory)]);
  const { deployed } = destination;
  for (const text of deployed.warnings) warnOfHistory(text);
  const origins = claimOrigin(deployed.project, deployed.members, draft);
  const undeclared = removeOrphans ? [] : keptServices(deployed, draft);
  for (const service of undeclared) progress.note(undeclaredNote(service));
  const unselected = skippedServices(draft, source.selected);
  const named = draft.images.filter(({ key }) => source.named.length === 0 || source.named.includes(key));
  const recreated = recreates ? named.map(({ service }) => service) : [];
  const renewed = options.renewAnonVolumes ? recreated : [];
  const isFirst = !deployed.members.some(podSpecOf);
  const containers = isFirst && options.import !== false ? await readContainers(name) : [];
  const old = containers.filter(({ isRunning }) => isRunning && options.mayMove);
  const cluster = localClusterOf(access)?.name;
  if (cluster !== undefined) checkLocalMove(name, old, { ...options, cluster });
  if (old.length > 0 && unselected.length > 0)
    throw cliError("usage", `${name} is running under Docker, and can only move as a whole`, {
      fix: "name no service; or add --no-import to leave Docker and its data alone",
    });
  // A task has exited, and its image may also exist only in Docker. Running containers take precedence.
  const imageUsers = old.length > 0 ? [...old, ...containers] : [];
  const { request, whole } = await prepareRequest(client, destination, {
    draft,
    convert: (known) => source.convert(target, { ...known, machineAddress, renewed })!,
    resolveImages: async (applied) => {
      if (imagesFrom && isPlan) await readTestedImages(client, imagesFrom, applied, commit);
      const promoted = imagesFrom && !isPlan ? await promoteImages(client, imagesFrom, applied, commit) : undefined;
      return resolveImages(client, applied, deployed.revisions, { ...options, promoted }, imageUsers);
    },
    // A direct mount would serve the local copy of a folder instead of the data of the containers.
    findMachine: (mayShare) =>
      findMachine(access, areElsewhere(containers, draft.directory) ? async () => false : mayShare),
    spec: { cause: "apply", origins, skipServices: [...unselected, ...undeclared], removeOrphans, ...commit },
    newKey: randomUUID(),
    reuseVolume: options.reuseVolume,
    switchVolumes: options.switchVolumes,
    note: progress.note,
  });
  printReportIfNew(whole, request.version.report !== deployed.revisions.at(-1)?.version.report, options);
  const namesServices = source.named.length > 0;
  return { manifests, request: { ...request, recreated }, old, isPartial: unselected.length > 0, namesServices };
}

/** A local engine that the user may not read is reported later, and only if a volume needs it. */
export async function readContainers(project: string): Promise<DockerContainer[]> {
  return containersOf(project, await (isRemoteEngine() ? readDocker() : readDocker().catch(() => undefined)));
}
