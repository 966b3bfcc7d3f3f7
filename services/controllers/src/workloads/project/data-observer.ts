import { PROJECTBACKUPS, PROJECTRESTORES, type ProjectBackup, type ProjectRestore, type Resource } from "@trireme/api";
import { errorFrom, hasCode, ignoring } from "@trireme/base";
import { hasBackups, snapshotsOf } from "@trireme/contracts";
import { REJECTIONS } from "@trireme/release";
import { savedVolumes } from "../../shared/claims.ts";
import type { ControllerContext } from "../../shared/context.ts";
import { settingsIn } from "../../shared/settings.ts";
import type { Observation } from "./behaviour.ts";
import { dataRequest } from "./data.ts";
import type { Members } from "./members.ts";
import type { InRelease } from "./release.ts";

/** Returns whether backups are on and cover a volume of the project, and whether they have saved one. */
export function observeBackups({ caches }: ControllerContext, project: string) {
  const volumes = savedVolumes(caches, project);
  return {
    hasBackups: hasBackups(settingsIn(caches)) && volumes.length > 0,
    wasSaved: volumes.some(({ volume }) => snapshotsOf(volume).length > 0),
  };
}

/** Creates the object that the step `Backup` or `Restore` waits for, and returns it. */
export async function observeData(
  { client }: ControllerContext,
  members: Members,
  state: InRelease,
): Promise<Observation> {
  const ensure = async <T extends ProjectBackup | ProjectRestore>(resource: Resource<T>): Promise<T | string> => {
    const api = client.resource<T>(resource, state.project.metadata.name);
    const request = dataRequest(state.project) as T;
    try {
      return (await ignoring("NotFound", api.get(request.metadata.name))) ?? (await api.create(request));
    } catch (thrown) {
      if (!hasCode(thrown, REJECTIONS)) throw thrown;
      return errorFrom(thrown).message;
    }
  };
  if (state.release.step === "Backup") return { type: "Backup", ...state, request: await ensure(PROJECTBACKUPS) };
  return { type: "Restore", ...state, request: await ensure(PROJECTRESTORES), members: await members.list() };
}
