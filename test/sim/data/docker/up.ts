import { podSpecOf } from "@trireme/api";
import { TriremeError } from "@trireme/base";
import { type ApiClient, projectStore } from "@trireme/client";
import { MOVE_STATE } from "@trireme/contracts";
import { requestName } from "@trireme/operations";
import { type Plan, applyObject, asApplied, isClaim, listMembers, submitRelease } from "@trireme/release";
import type { Change } from "../../../../services/cli/src/kubectl/manifests/apply.ts";
import { lockMove } from "../../../../services/cli/src/projects/move/lock.ts";
import * as fill from "../../../../services/cli/src/projects/project/fill.ts";
import { moveIn } from "../../../../services/cli/src/projects/project/move-in.ts";
import { follow, submit } from "../../../../services/cli/src/projects/project/release.ts";
import {
  containersOf,
  namesOf,
  runningAmong,
} from "../../../../services/cli/src/projects/volumes/compose-containers.ts";
import { readDocker } from "../../../../services/cli/src/projects/volumes/docker.ts";
import type { Access } from "../../../../services/cli/src/shared/access/access.ts";
import { type Project, conversionOf, convertProject } from "../projects.ts";

const TIMEOUT_SECONDS = 60;

/** The part of `tri up` that concerns data, in the order of `deploy`. All its steps are the real ones. */
export async function up(client: ApiClient, project: Project, options: fill.FillOptions): Promise<void> {
  const { progress } = options;
  const conversion = conversionOf(project);
  const version = convertProject(project);
  const { name, objects } = version;
  const members = await listMembers(client, name);
  const mayMove = !members.some(podSpecOf) && options.import !== false;
  const old = mayMove ? runningAmong(containersOf(name, await readDocker())) : [];
  const isMove = old.length > 0;
  await applyObject(client, asApplied(objects[0]!));
  const isMarked = members.some(({ metadata }) => metadata.annotations?.[MOVE_STATE]);
  await using lock = isMove || isMarked ? await lockMove(client, name, progress) : undefined;
  const changes = objects.map((object) => ({ manifest: asApplied(object) }) as unknown as Change);
  const fills = await fill.planFills(
    client as Access["client"],
    name,
    { changes, conversion },
    { ...options, stopping: namesOf(old) },
  );
  const postponed = fills.filter(({ source }) => isMove && source?.docker);
  const existing = members.filter(isClaim).map(({ metadata }) => metadata.name);
  await lock?.check();
  for (const change of changes) {
    const { object } = fill.withPendingMark(change, fills).manifest;
    if (isClaim(object) && !existing.includes(object.metadata.name)) await applyObject(client, asApplied(object));
  }
  await fill.markPending(postponed);
  const others = fills.filter((one) => !postponed.includes(one));
  await fill.fillVolumes(others, changes, progress);
  await lock?.check();
  const release = async (): Promise<() => Promise<void>> => {
    const spec = { requestID: requestName("up"), timeoutSeconds: TIMEOUT_SECONDS };
    const submitted = await submit(() => submitRelease(projectStore(client, name), version, spec));
    return async () => {
      const { status } = await follow(client, submitted, () => false);
      if (status?.phase !== "Succeeded") throw new TriremeError("Conflict", status?.message ?? "");
    };
  };
  if (!isMove) return release().then((wait) => wait());
  await moveIn(client, {
    plan: { version, conversion } as Plan,
    changes,
    fills: postponed,
    isLocal: false,
    timeoutMs: TIMEOUT_SECONDS * 1000,
    progress,
    release,
    checkLock: () => lock!.check(),
    async confirm() {},
    async checkPorts() {},
  });
}
