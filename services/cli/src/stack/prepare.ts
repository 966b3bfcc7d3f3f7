import type { Access } from "../access/access.ts";
import { announceAccess } from "../compose/announce.ts";
import type { ComposeOptions } from "../compose/read.ts";
import { printReportIfNew, reportDigest } from "../compose/report.ts";
import { localClusterOf } from "../local/api.ts";
import type { Stack } from "./deploy.ts";
import { readHistory } from "./history.ts";
import { type ImageOptions, resolveImages } from "./images.ts";
import { warnOfOldNodes } from "./old-nodes.ts";
import { readStoredSecrets } from "./secrets.ts";
import type { Source } from "./source.ts";
import { type StorageOptions, readStorage } from "./storage.ts";

export interface PrepareOptions extends ComposeOptions, ImageOptions, StorageOptions {}

/** Returns the desired state of the files on this cluster, and prints the report. Changes no running application. */
export async function prepareStack(access: Access, files: Source, options: PrepareOptions): Promise<Stack> {
  const source = files.projectName ? files.withSecrets(await readStoredSecrets(access, files.projectName)) : files;
  const { manifests } = source;
  const target = localClusterOf(access) === undefined ? "trireme" : "local";
  // The first conversion validates the files and lists their images.
  const draft = source.convert(target);
  if (draft === undefined) return { manifests };
  announceAccess(draft);
  const { images, stored } = await resolveImages(access.client, draft, options);
  const storage = await readStorage(access, draft.name, options);
  const conversion = source.convert(target, { images, storage })!;
  printReportIfNew(conversion, (await readHistory(access.client, draft.name)).at(-1)?.application.report, options);
  const { name, objects, inactive } = conversion;
  await warnOfOldNodes(access.client, objects, stored.pins === undefined, options.progress);
  return {
    manifests,
    conversion,
    application: { name, objects, inactive, ...stored, report: reportDigest(conversion) },
  };
}
