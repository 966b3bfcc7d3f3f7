/** Some programs name their data after the host, and start empty under another name. RabbitMQ then lacks its queues. */
import { globSync } from "node:fs";
import { basename, join } from "node:path";
import type { KubeObject, PodSpec } from "@trireme/api";
import { printable } from "../../kubectl/objects/output.ts";
import { cliError } from "../../shared/errors/problem.ts";
import { labelOf } from "../volumes/compose-containers.ts";
import { type DockerContainer, isRemoteEngine } from "../volumes/docker.ts";
import type { Entries } from "../volumes/entries.ts";
import { podSpecOf, serviceOf } from "../volumes/mounts.ts";

/** Without the key `hostname`, Docker uses the start of the container's ID. */
const GENERATED = /^[\da-f]{12}$/;

/** A generated host name that a service loses in a move. */
export interface LostName {
  readonly service: string;
  readonly hostname: string;
  /** The end of the name of a folder that belongs to the host. */
  readonly suffix: string;
  /** What the user runs once the compose file has the name. */
  readonly commands: string;
}

/** Returns the generated names of containers that no workload has as its `hostname`. */
export function namesLostOnCluster(
  containers: readonly DockerContainer[],
  specs: readonly (PodSpec | undefined)[],
): LostName[] {
  const kept = specs.map((one) => one?.hostname);
  return containers
    .filter(({ hostname }) => GENERATED.test(hostname) && !kept.includes(hostname))
    .map((one) => ({
      service: labelOf(one, "service"),
      hostname: one.hostname,
      suffix: one.hostname,
      commands: "this command again",
    }));
}

/**
 * Returns the generated names of pods that no container has. Only the pod of a StatefulSet keeps such a name. A name
 * like `db-0` also occurs by chance, so it counts only as part of an Erlang node's name.
 */
export function namesLostUnderDocker(
  objects: readonly KubeObject[],
  containers: readonly DockerContainer[],
): LostName[] {
  const commands = "`docker compose create`, then this command again";
  return objects
    .filter((one) => one.kind === "StatefulSet" && podSpecOf(one)?.hostname === undefined)
    .map((one) => ({ service: serviceOf(one), hostname: `${one.metadata.name}-0`, commands }))
    .map((name) => ({ ...name, suffix: `@${name.hostname}` }))
    .filter(({ hostname }) => !containers.some((one) => one.hostname === hostname));
}

/** Passes the entries of a volume on, and throws at a folder whose name ends with a lost host name. */
export async function* checkHostNames(entries: Entries, lost: readonly LostName[]): Entries {
  for await (const entry of entries) {
    const folder = entry.type === "directory" ? basename(entry.path) : "";
    const name = lost.find(({ suffix }) => folder.endsWith(suffix));
    if (name !== undefined) throw namedAfterHost(name, entry.path);
    yield entry;
  }
}

/** Like {@link checkHostNames}, for the bind mounts of a local engine. Both sides may use those without a copy. */
export function checkMountedFolders(containers: readonly DockerContainer[], lost: readonly LostName[]): void {
  if (lost.length === 0 || isRemoteEngine()) return;
  const binds = containers.flatMap(({ mounts }) =>
    mounts.filter(({ isWritable, type }) => type === "bind" && isWritable),
  );
  for (const { source } of binds) {
    for (const name of lost) {
      // A limited depth keeps this fast beside a large folder.
      const found = globSync(`{,*/,*/*/}*${name.suffix}`, { cwd: source, withFileTypes: true });
      const folder = found.find((one) => one.isDirectory());
      if (folder !== undefined) throw namedAfterHost(name, join(folder.parentPath, folder.name));
    }
  }
}

function namedAfterHost({ service, hostname, commands }: LostName, path: string): Error {
  return cliError("conflict", printable(`${service} has data in ${path}, and would get another host name`), {
    fix: printable(`add \`hostname: "${hostname}"\` to ${service}, and run ${commands}`),
  });
}
