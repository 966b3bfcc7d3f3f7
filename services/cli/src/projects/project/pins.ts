import { CONFIGMAPS, type ConfigMap } from "@trireme/api";
import type { ApiClient } from "@trireme/client";
import { PULLED, type Pin } from "@trireme/compose";
import { readPulled } from "@trireme/release";
import { ignoreNotFound } from "../../shared/access/access.ts";

/** Stores the results of `tri pull`. Skips a project without a namespace: its first apply uses the pulled tags. */
export async function writePulled(client: ApiClient, project: string, pins: readonly Pin[]): Promise<void> {
  const all = new Map([...(await readPulled(client, project)), ...pins].map((pin) => [pin.image, pin]));
  const data = Object.fromEntries([...all.values()].map((pin, i) => [`image-${i}`, JSON.stringify(pin)]));
  const maps = client.resource<ConfigMap>(CONFIGMAPS, project);
  await ignoreNotFound(maps.delete(PULLED));
  await ignoreNotFound(maps.create({ metadata: { name: PULLED }, data }));
}
