/** The first release of a project that is running under Docker Compose. */
import type { ApiClient } from "@trireme/client";
import { serviceName } from "@trireme/compose";
import { MOVE_STATE } from "@trireme/contracts";
import type { Plan } from "@trireme/release";
import type { Change } from "../../kubectl/manifests/apply.ts";
import { printLine, printable } from "../../kubectl/objects/output.ts";
import type { Progress } from "../../shared/progress.ts";
import { type Cutover, cutOver } from "../move/cutover.ts";
import { warmUp } from "../move/warm-up.ts";
import {
  containersOf,
  labelOf,
  namesOf,
  restartContainers,
  returnsAtBoot,
  stopContainers,
} from "../volumes/compose-containers.ts";
import { type DockerContainer, readDocker } from "../volumes/docker.ts";
import { checkStopped } from "../volumes/endpoints.ts";
import { annotate } from "../volumes/transfer.ts";
import { type Fill, fillVolumes } from "./fill.ts";
import { removeServices } from "./remove.ts";

interface Move extends Pick<Cutover, "release"> {
  readonly plan: Plan;
  readonly changes: readonly Change[];
  /** The copies of the data that the containers use. */
  readonly fills: readonly Fill[];
  readonly timeoutMs: number;
  readonly progress: Progress;
  readonly confirm: (consequence: string) => Promise<void>;
  /** Throws unless the ports of the containers have become free. */
  readonly checkPorts: () => Promise<unknown>;
}

export async function moveIn(client: ApiClient, move: Move): Promise<void> {
  const { changes, fills, plan, progress } = move;
  const { name, objects } = plan.version;
  const readRunning = async (): Promise<DockerContainer[]> =>
    containersOf(name, await readDocker()).filter(({ isRunning }) => isRunning);
  progress.note(`${name} is running under Docker; preparing its images and volumes on the nodes`);
  await warmUp(client, name, objects, move.timeoutMs);
  const old = await readRunning();
  for (const line of uncopiedMounts(old, move)) progress.note(printable(line));
  const names = printable(namesOf(old).join(" "));
  await move.confirm(
    `This stops the Docker containers ${names}, copies their data, and starts ${name} on the cluster.`,
  );
  progress.note(`stopping ${names}`);
  const start = performance.now();
  await cutOver({
    stopOld: () => stopContainers(old),
    startOld: () => restartContainers(old),
    async copy() {
      await fillVolumes(fills, changes, progress);
      const [running] = await Promise.all([readRunning(), move.checkPorts()]);
      checkStopped(namesOf(running), `the data of ${name}`);
    },
    async mark(state) {
      for (const { claim } of fills) await annotate(claim, { [MOVE_STATE]: state });
    },
    release: move.release,
    withdraw: () => removeServices(client, name, objects),
    note: progress.note,
    sharesFiles: plan.conversion!.volumes.some(({ folder, isReadOnly, nfs }) => nfs ?? (folder && !isReadOnly)),
  });
  printLine(`${name} has moved, with ${((performance.now() - start) / 1000).toFixed(1)} s of downtime`);
  progress.note("if the cluster has another address than the old machine, change your DNS records now");
  const returning = printable(namesOf(old.filter(returnsAtBoot)).join(" "));
  if (returning !== "")
    progress.note(`the restart policy of ${returning} is now unless-stopped, so that a reboot leaves the old site off`);
}

/** Describes the writable mounts of the project's services that get no copy. */
function uncopiedMounts(old: readonly DockerContainer[], { fills, plan }: Move): string[] {
  const { images, volumes } = plan.conversion!;
  return old
    .filter((one) => images.some(({ service }) => service === serviceName(labelOf(one, "service"))))
    .flatMap(({ name, mounts }) =>
      mounts.flatMap(({ isWritable, source, target, type }) => {
        const isCopied = fills.some((one) => `${source}/`.startsWith(`${one.source?.docker?.source}/`));
        if (!isWritable || type === "tmpfs" || isCopied) return [];
        if (volumes.some(({ folder }) => folder?.path === source)) return `${source} is used in place, and not copied`;
        return `warning: ${target} of ${name} is not copied from Docker; \`docker cp ${name}:${target} .\` fetches it`;
      }),
    );
}
