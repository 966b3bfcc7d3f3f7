import { existsSync, realpathSync } from "node:fs";
import { hostname } from "node:os";
import type { KubeObject, Project } from "@trireme/api";
import type { Conversion } from "@trireme/compose";
import { VOLUME_ANNOTATIONS } from "@trireme/extensions";
import { type Origin, rivalOrigins, serviceNames, volumeUsers, withNames, withOrigin } from "@trireme/release";
import { plainLine } from "../colour.ts";
import { cliError } from "../errors/problem.ts";

const asService = (name: string): string => `service:${name}`;

/**
 * Returns the origins of a project once its files have claimed what they name. Throws if the project only has the name
 * of its folder, and another folder of this machine has deployed one of these services or volumes.
 */
export function claimOrigin(project: Project | undefined, members: readonly KubeObject[], files: Conversion): Origin[] {
  const { declared, directory, isNamedByFolder, name } = files;
  const sources = members.map(({ metadata }) => metadata.annotations?.[VOLUME_ANNOTATIONS.source]);
  // An anonymous volume or the copy of a folder is identified by its service, and outlasts it.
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
