import { CONFIGMAPS, type ConfigMap } from "@trireme/api";
import type { ApiClient } from "@trireme/client";
import { PULLED, type Pin, isPin, pulledPins } from "@trireme/compose";
import { isPinnedImageName } from "@trireme/extensions";
import { ignoreNotFound } from "../access/access.ts";
import { ImageApi } from "../images/image-api.ts";
import { readHistory } from "./history.ts";

/** Returns the results of `tri pull` that no apply has used yet. */
export async function readPulled(client: ApiClient, project: string): Promise<Pin[]> {
  const found = await ignoreNotFound(client.resource<ConfigMap>(CONFIGMAPS, project).get(PULLED));
  return pulledPins(found);
}

/** Stores the results of `tri pull`. Skips a project without a namespace: its first apply uses the pulled tags. */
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

/** Returns the pinned versions of a project's pushed images. */
export async function listPins(client: ApiClient, project: string): Promise<string[]> {
  return (await new ImageApi(client, project).list()).images.map(({ name }) => name).filter(isPinnedImageName);
}

/** Removes the `pins` that no revision uses. List them before the release, to spare a concurrent release's pins. */
export async function removeUnusedPins(client: ApiClient, project: string, pins: readonly string[]): Promise<void> {
  if (pins.length === 0) return;
  const { revisions } = await readHistory(client, project);
  const used = revisions.flatMap(({ version }) => Object.values(version.pins ?? {})).filter(isPin);
  for (const name of pins.filter((one) => !used.some(({ reference }) => reference === one)))
    await ignoreNotFound(new ImageApi(client, project).remove(name));
}
