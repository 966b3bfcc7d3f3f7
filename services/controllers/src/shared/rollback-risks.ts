/** The cases in which only a person may decide on a rollback. Pure. */
import { HEALTH_PROBE, type KubeObject, podSpecOf, podTemplateOf } from "@trireme/api";
import { isFromManifest } from "@trireme/compose";
import { isDatabaseImage, parseSiteCheck } from "@trireme/contracts";
import { type Revision, inheritedTasks, ownerOf, runsAgain } from "@trireme/release";

export interface RollbackFacts {
  readonly current: Revision;
  readonly target: Revision;
  readonly members: readonly KubeObject[];
  readonly failedService: string | undefined;
  /** The services that the current release has left as they were. */
  readonly skipped: readonly string[];
}

/** Returns the reason against an automatic rollback, if there is one. */
export function rollbackRisk({ current, failedService, members, skipped, target }: RollbackFacts): string | undefined {
  const service = members.find(({ kind, metadata }) => kind === "Service" && metadata.name === failedService);
  // Unrelated manifests share a project.
  if (service && isFromManifest(service) && skipped.includes(ownerOf(service) ?? ""))
    return `the Service ${failedService} is not part of that release`;
  const running = databasesOf(current);
  const older = databasesOf(target).find((one) => !running.includes(one));
  if (older !== undefined) return `${older} might start on the data of a newer version`;
  const unchanged = inheritedTasks([target], current.version, []);
  const repeated = members.flatMap((one) => (runsAgain(one, current.version.objects) ? one.metadata.name : []));
  const task = current.completedTasks?.find((name) => !unchanged.includes(name) || repeated.includes(name));
  if (task === undefined || target.version.objects.some(checksPath)) return undefined;
  const lack = `revision ${target.revision} has no x-trireme.site_check with a path that reads the database`;
  return `the task ${task} may have migrated the data, and ${lack}`;
}

function databasesOf({ version }: Revision): string[] {
  return version.objects.flatMap((one) =>
    (podSpecOf(one)?.containers ?? [])
      .filter(({ image }) => isDatabaseImage(image))
      .map(({ image }) => `the image ${image} of ${one.metadata.name}`),
  );
}

function checksPath(object: KubeObject): boolean {
  const check = parseSiteCheck(podTemplateOf(object)?.metadata?.annotations?.[HEALTH_PROBE]);
  return check !== false && check?.path !== undefined;
}
