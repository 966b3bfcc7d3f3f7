import { CONFIGMAPS, type ConfigMap } from "@trireme/api";
import type { ApiClient } from "@trireme/client";
import { PULLED, isPin, pulledPins } from "@trireme/compose";
import { isPinnedImageName } from "@trireme/extensions";
import { ignoreNotFound } from "../../access/access.ts";
import { ImageApi, isOlderRelease } from "../../images/image-api.ts";
import { type ProjectVersion, type Pin, readRevisions } from "./history.ts";

/** Returns the results of `tri pull` that no apply has used yet. */
export async function readPulled(client: ApiClient, project: string): Promise<Pin[]> {
  const found = await ignoreNotFound(client.resource<ConfigMap>(CONFIGMAPS, project).get(PULLED));
  return pulledPins(found);
}

/** Stores the results of `tri pull`. A project without a namespace needs none: the nodes' tags have moved. */
export async function writePulled(client: ApiClient, project: string, pins: readonly Pin[]): Promise<void> {
  const all = new Map([...(await readPulled(client, project)), ...pins].map((pin) => [pin.image, pin]));
  const data = Object.fromEntries([...all.values()].map((pin, i) => [`image-${i}`, JSON.stringify(pin)]));
  const maps = client.resource<ConfigMap>(CONFIGMAPS, project);
  await ignoreNotFound(maps.delete(PULLED));
  await ignoreNotFound(maps.create({ metadata: { name: PULLED }, data }));
}

export async function deletePulled(client: ApiClient, project: string): Promise<void> {
  await ignoreNotFound(client.resource<ConfigMap>(CONFIGMAPS, project).delete(PULLED));
}

/** Removes the pinned versions of pushed images that neither a revision nor `current` uses. */
export async function removeUnusedPins(client: ApiClient, project: string, current?: ProjectVersion): Promise<void> {
  const api = new ImageApi(client, project);
  const applications = [current, ...(await readRevisions(client, project)).map(({ application }) => application)];
  const pins = applications.flatMap((application) => Object.values(application?.pins ?? {})).filter(isPin);
  const used = new Set(pins.map(({ reference }) => reference));
  try {
    for (const { name } of (await api.list()).images) {
      if (isPinnedImageName(name) && !used.has(name)) await ignoreNotFound(api.remove(name));
    }
  } catch (thrown) {
    if (!isOlderRelease(thrown)) throw thrown;
  }
}
