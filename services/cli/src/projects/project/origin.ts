import { existsSync, realpathSync } from "node:fs";
import { hostname } from "node:os";
import type { KubeObject, Project } from "@trireme/api";
import { type Conversion, isWithin } from "@trireme/compose";
import { VOLUME_ANNOTATIONS } from "@trireme/contracts";
import { type Origin, rivalOrigins, serviceNames, volumeUsers, withNames, withOrigin } from "@trireme/release";
import { plainLine } from "../../shared/colour.ts";
import { cliError } from "../../shared/errors/problem.ts";

const asService = (name: string): string => `service:${name}`;

/**
 * Returns the project's origins, with the services and volumes of `files` assigned to their folder. Throws if the
 * project is named after its folder, and another folder of this machine has deployed one of them.
 */
export function claimOrigin(project: Project | undefined, members: readonly KubeObject[], files: Conversion): Origin[] {
  const { declared, directory, isNamedByFolder, name } = files;
  const sources = members.map(({ metadata }) => metadata.annotations?.[VOLUME_ANNOTATIONS.source]);
  // A service counts while its anonymous volume or copied folder exists, since these are identified by the service.
  const services = [...serviceNames(members), ...members.flatMap((one) => volumeUsers(one) ?? [])];
  const existing = [...services.map(asService), ...sources];
  const recorded = withNames(project?.spec.origins ?? [], (one) => existing.includes(one));
  const names = [...declared.services.map(asService), ...declared.volumes];
  const own = { folder: realpathSync(directory), machine: hostname(), names };
  const rival = rivalOrigins(recorded, own).find(
    ({ folder, machine }) => machine === own.machine && existsSync(folder),
  );
  if (rival === undefined || !isNamedByFolder) return withOrigin(recorded, own);
  const shared = rival.names.map((one) => one.replace(/^docker:/, "volume:").replace(":", " ")).join(", ");
  throw cliError("conflict", plainLine(`the project ${name} has its ${shared} from the folder ${rival.folder}`), {
    fix: `give this project another name with \`name:\` in its file; if it is the same project, add -p ${name}`,
  });
}

/** Returns the folder from which a project was deployed, if this command runs in it. */
export function currentOrigin(project: Project | undefined): string | undefined {
  const isCurrent = ({ folder, machine }: Origin): boolean => machine === hostname() && isWithin(process.cwd(), folder);
  return project?.spec.origins?.find(isCurrent)?.folder;
}
