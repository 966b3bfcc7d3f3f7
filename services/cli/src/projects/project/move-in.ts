/** The first release of a project that is running under Docker Compose. */
import type { ApiClient } from "@trireme/client";
import { serviceName } from "@trireme/compose";
import type { Plan } from "@trireme/release";
import type { Change } from "../../kubectl/manifests/apply.ts";
import { printLine, printable } from "../../kubectl/objects/output.ts";
import { CliError, cliError, hasProblems } from "../../shared/errors/problem.ts";
import type { Progress } from "../../shared/progress.ts";
import { announceOnInterrupt, interruptible } from "../../shared/interrupt.ts";
import { type Cutover, cutOver } from "../move/cutover.ts";
import { checkMountedFolders, namesLostOnCluster } from "../move/host-names.ts";
import { closingPorts } from "../move/local-cluster.ts";
import { warmUp } from "../move/warm-up.ts";
import {
  containersOf,
  labelOf,
  namesOf,
  restartContainers,
  returnsAtBoot,
  runningAmong,
  serviceContainers,
  stopContainers,
} from "../volumes/compose-containers.ts";
import { type DockerContainer, readDocker } from "../volumes/docker.ts";
import { checkStopped } from "../volumes/endpoints.ts";
import { podSpecOf } from "../volumes/mounts.ts";
import { markMove } from "../volumes/transfer.ts";
import { planCopiesAhead } from "./copy-ahead.ts";
import { type Fill, fillVolumes, recordMovedFolders } from "./fill.ts";
import { removeServices } from "./remove.ts";

interface Move extends Pick<Cutover, "checkLock" | "release"> {
  readonly plan: Plan;
  readonly changes: readonly Change[];
  /** The copies of the data that the containers use. */
  readonly fills: readonly Fill[];
  /** A sentence for each site whose failure on the cluster would not fail the move. */
  readonly uncheckedSites?: readonly string[];
  /** Whether the cluster is a local one. */
  readonly isLocal: boolean;
  readonly timeoutMs: number;
  readonly progress: Progress;
  readonly confirm: (consequence: string) => Promise<void>;
  /** Throws unless the ports of the containers have become free. */
  readonly checkPorts: () => Promise<unknown>;
}

const SHARED_FILES =
  "warning: `docker compose up` and `docker compose start` are now dangerous in this folder. " +
  "Docker would write the same files as the cluster, which corrupts a database. " +
  "To return to Docker, `tri volume export --all` must succeed first";

/**
 * Whether each volume is new, or gets the data that the stopped containers keep. The release of a move then needs no
 * backup, which would prolong its downtime. Pure.
 */
export function hasOnlyMovedData(changes: readonly Change[], fills: readonly Fill[]): boolean {
  return changes.every(
    ({ manifest: { object, resource }, result }) =>
      resource.kind !== "PersistentVolumeClaim" ||
      result === "created" ||
      fills.some(({ claim }) => claim.name === object.metadata.name),
  );
}

export async function moveIn(client: ApiClient, move: Move): Promise<void> {
  const { changes, fills, plan, progress, uncheckedSites = [] } = move;
  const { name, objects } = plan.version;
  const read = async (): Promise<DockerContainer[]> => containersOf(name, await readDocker());
  const planned = runningAmong(await read());
  const notes = serviceContainers(planned).flatMap((one) => leftBehind(one, move));
  checkMountedFolders(planned, namesLostOnCluster(planned, objects.map(podSpecOf)));
  using _state = announceOnInterrupt("the move is cancelled, and the Docker containers still run");
  progress.note(`${name} is running under Docker; preparing its images and volumes on the nodes`);
  await warmUp(client, name, objects, move.timeoutMs);
  await using ahead = await planCopiesAhead(fills, progress);
  for (const line of notes) progress.note(printable(line));
  const names = printable(namesOf(planned).join(" "));
  const late = fills.filter((one) => one.source && !ahead.fills.includes(one));
  await move.confirm(
    `${describeMove(name, names, ahead.fills, late)} ` +
      (move.isLocal ? `${closingPorts(planned)} ` : "") +
      "If they are only for development, use --no-import instead." +
      uncheckedSites.map((line) => ` ${printable(line)}`).join(""),
  );
  const lostNames = namesLostOnCluster(await readRunning(name), objects.map(podSpecOf));
  const rests = await ahead.copy(changes, lostNames, move.checkLock).catch((cause: unknown) => {
    throw hasProblems(cause) ? new CliError(cause.problems, { cause, outcome: "no container was stopped" }) : cause;
  });
  const old = await readRunning(name);
  const sharesFiles = plan.conversion!.volumes.some(({ folder, isReadOnly, nfs }) => nfs ?? (folder && !isReadOnly));
  progress.note(`stopping ${names}`);
  const start = performance.now();
  await cutOver({
    checkLock: move.checkLock,
    stopOld: () => stopContainers(old),
    startOld: () => restartContainers(old),
    async copy() {
      await fillVolumes(rests, changes, progress);
      const [running] = await Promise.all([read().then(runningAmong), move.checkPorts()]);
      checkStopped(namesOf(running), `the data of ${name}`);
    },
    async mark(state) {
      for (const { claim } of fills) await markMove(claim, state, move.checkLock);
    },
    release: move.release,
    withdraw: () => removeServices(client, name, objects),
    note: progress.note,
    sharesFiles,
  });
  printLine(`${name} has moved, with ${((performance.now() - start) / 1000).toFixed(1)} s of downtime`);
  for (const line of uncheckedSites) progress.note(printable(`warning: ${line} Check it yourself now.`));
  if (move.isLocal) progress.note(`warning: ${closingPorts(planned)}`);
  else progress.note("if the cluster has another address than the old machine, change your DNS records now");
  if (sharesFiles) progress.note(SHARED_FILES);
  const returning = printable(namesOf(old.filter(returnsAtBoot)).join(" "));
  if (returning !== "")
    progress.note(`the restart policy of ${returning} is now unless-stopped, so that a reboot leaves the old site off`);
  await interruptible("the move is complete", () => recordMovedFolders(fills, plan.conversion!));
}

/** Returns the containers of a project. Throws if none runs: another command may have moved it, and has newer data. */
async function readRunning(project: string): Promise<DockerContainer[]> {
  const containers = containersOf(project, await readDocker());
  if (runningAmong(containers).length > 0) return containers;
  throw cliError("conflict", `${project} no longer runs under Docker`, { fix: "run this command again" });
}

/** Returns the steps of a move. The `ahead` copies begin before the stop, and the `late` ones after it. */
function describeMove(project: string, containers: string, ahead: readonly Fill[], late: readonly Fill[]): string {
  const volumes = (fills: readonly Fill[]): string => fills.map(({ claim }) => claim.name).join(", ");
  const first = ahead.length > 0 ? `copies the data of ${volumes(ahead)} while the site runs. Then it ` : "";
  const rest = [
    ...(ahead.length > 0 ? ["the files that have changed"] : []),
    ...(late.length > 0 ? [`the data of ${volumes(late)}`] : []),
  ];
  const copy = rest.length === 0 ? "" : `, copies ${rest.join(" and ")},`;
  return `This ${first}stops the Docker containers ${containers}${copy} and starts ${project} on the cluster.`;
}

/** Describes what the move leaves behind of a container. Throws if its service would lack a part of its folder. */
function leftBehind(container: DockerContainer, { fills, plan }: Move): string[] {
  const { mounts, name } = container;
  const successor = plan.version.objects
    .flatMap((one) => podSpecOf(one)?.containers ?? [])
    .find((one) => one.name === serviceName(labelOf(container, "service")));
  if (successor === undefined) return [`warning: ${name} stops, and neither its service nor its data moves`];
  const folder = `${labelOf(container, "project.working_dir")}/`;
  return mounts.flatMap(({ isWritable, source, target, type }) => {
    if (!isWritable || type === "tmpfs") return [];
    if (source.startsWith(folder) && !successor.volumeMounts?.some(({ mountPath }) => mountPath === target))
      throw cliError("conflict", printable(`${successor.name} would start without ${source}, which ${name} mounts`), {
        fix: "copy it into this folder; or remove the mount, and run `docker compose up -d` first",
      });
    if (fills.some((one) => `${source}/`.startsWith(`${one.source?.docker?.source}/`))) return [];
    if (plan.conversion!.volumes.some((one) => one.folder?.path === source))
      return `${source} is used in place, and not copied`;
    return `warning: ${target} of ${name} is not copied from Docker; \`docker cp ${name}:${target} .\` fetches it`;
  });
}
