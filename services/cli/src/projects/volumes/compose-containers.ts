/** The containers that Docker Compose has created for a project. */
import type { PodSpec } from "@trireme/api";
import { retryUntil } from "@trireme/base";
import { dnsLabel, serviceName } from "@trireme/compose";
import { type DockerContainer, type DockerData, type DockerState, docker, isRemoteEngine } from "./docker.ts";
import { mountsOf } from "./mounts.ts";

/** How long a broken link to the engine, or a container's health check, may delay a start. */
const START_RETRIES = { intervalMs: 1000, timeoutMs: 60_000, retryIf: () => true };

export function labelOf({ labels }: DockerContainer, key: string): string {
  return labels[`com.docker.compose.${key}`] ?? "";
}

export const namesOf = (containers: readonly DockerContainer[]): string[] => containers.map(({ name }) => name);

export function containersOf(project: string, state: DockerState | undefined): DockerContainer[] {
  return (state?.containers ?? []).filter((one) => dnsLabel(labelOf(one, "project")) === project);
}

/** Leaves out the containers of `docker compose run`. First replicas come first. */
export function serviceContainers(containers: readonly DockerContainer[]): DockerContainer[] {
  return containers
    .filter((one) => labelOf(one, "oneoff") !== "True")
    .toSorted((a, b) => Number(labelOf(a, "container-number")) - Number(labelOf(b, "container-number")));
}

/** Whether the bind mounts of the containers are not the folders of the project in `directory`. */
export function areElsewhere(containers: readonly DockerContainer[], directory: string): boolean {
  if (containers.length > 0 && isRemoteEngine()) return true;
  return containers.some((one) => one.isRunning && labelOf(one, "project.working_dir") !== directory);
}

/** Returns what the containers mount where the pods mount a whole claim, or its only `file`. */
export function dataBehind(
  claim: string,
  specs: readonly (PodSpec | undefined)[],
  containers: readonly DockerContainer[],
  file?: string,
): DockerData | undefined {
  for (const spec of specs) {
    for (const container of serviceContainers(containers)) {
      const own = spec?.containers.filter(({ name }) => name === serviceName(labelOf(container, "service"))) ?? [];
      for (const { path, subPath } of mountsOf({ ...spec, containers: own }, claim)) {
        const mount = container.mounts.find(({ target }) => target === path);
        if (mount?.type === "volume" || (mount?.type === "bind" && subPath === file)) return { ...mount, file };
      }
    }
  }
  return undefined;
}

export const runningAmong = (containers: readonly DockerContainer[]): DockerContainer[] =>
  containers.filter(({ isRunning }) => isRunning);

/** Groups the running containers so that each stops before its dependencies, also those through a task that has ended. */
export function stopGroups(containers: readonly DockerContainer[]): DockerContainer[][] {
  return dependentsFirst(containers)
    .map(runningAmong)
    .filter((group) => group.length > 0);
}

function dependentsFirst(containers: readonly DockerContainer[]): DockerContainer[][] {
  if (containers.length === 0) return [];
  const needed = containers.flatMap((one) => labelOf(one, "depends_on").split(",")).map((one) => one.split(":")[0]);
  const unused = containers.filter((one) => !needed.includes(labelOf(one, "service")));
  // Containers of different versions of a file can form a cycle.
  if (unused.length === 0) return [[...containers]];
  return [unused, ...dependentsFirst(containers.filter((one) => !unused.includes(one)))];
}

/** Whether Docker's next start runs a container although it was stopped. A task that has ended by itself stays ended. */
export const returnsAtBoot = ({ isRunning, restart }: DockerContainer): boolean =>
  restart === "always" || (isRunning && restart.startsWith("on-failure"));

/** Stops containers beyond a reboot, after which they would take the ports and write the folders of their successors. */
export async function stopContainers(containers: readonly DockerContainer[]): Promise<void> {
  const returning = namesOf(containers.filter(returnsAtBoot));
  if (returning.length > 0) await docker(["update", "--restart=unless-stopped", ...returning]);
  for (const group of stopGroups(containers)) await docker(["stop", ...namesOf(group)]);
}

/** Starts each container that was running, once its dependencies have had the time to become healthy. */
export async function restartContainers(containers: readonly DockerContainer[]): Promise<void> {
  const services = serviceContainers(containers);
  // The engine completes the stop of an interrupted client, and ignores a start until then.
  await retryUntil(() => stopContainers(services), START_RETRIES);
  for (const group of stopGroups(services).toReversed()) {
    await retryUntil(() => docker(["start", ...namesOf(group)]), START_RETRIES);
    await Promise.allSettled([retryUntil(() => checkStarted(group), START_RETRIES)]);
  }
  for (const { name, restart } of services.filter(returnsAtBoot))
    await docker(["update", `--restart=${restart}`, name]);
}

async function checkStarted(containers: readonly DockerContainer[]): Promise<void> {
  const starting = (await docker(["ps", "--filter=health=starting", "--format={{.Names}}"])).split("\n");
  if (containers.some(({ name }) => starting.includes(name))) throw new Error("a container is still starting");
}
