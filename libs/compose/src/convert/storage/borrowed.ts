import type { NodeFolder, SharedVolume } from "../../conversion.ts";
import { dnsLabel } from "../../names.ts";
import type { Value } from "../../value.ts";
import type { Context, Service } from "../context.ts";
import type { ExistingClaim } from "../existing.ts";
import { isDatabase } from "../images.ts";

function hasName({ hasPrefix, name, project }: SharedVolume, wanted: string): boolean {
  if (!hasPrefix) return name === wanted;
  return wanted.endsWith(`_${name}`) && dnsLabel(wanted.slice(0, -name.length - 1)) === project;
}

/** Returns the folder of another project's volume with this name. A project that has a claim for the name keeps it. */
export function borrowedFolder(
  { project, storage, warnings }: Context,
  { source }: Service,
  reference: Value,
  name: string,
  existing: ExistingClaim | undefined,
): NodeFolder | undefined {
  const { own = [], others = [] } = Object.groupBy(storage?.shared ?? [], (one) =>
    one.project === project.name ? "own" : "others",
  );
  const path = own.find(({ claim }) => claim === existing?.name)?.folder.path;
  const holders = others.filter((one) => (existing ? one.folder.path === path : hasName(one, name)));
  const projects = holders.map((one) => one.project).join(", ");
  if (new Set(holders.map(({ folder }) => folder.path)).size > 1) {
    const fix = "choose another name, or copy one of them with `tri volume export` and `tri volume import`";
    reference.fail(`the projects ${projects} have different volumes named ${name}`, fix, "data");
  }
  const busy = holders.find(({ hasDatabase }) => hasDatabase);
  const writes = source.list("volumes").some((one) => one.get("source") === reference && !one.isTrue("read_only"));
  if (busy !== undefined && writes && isDatabase(source)) {
    const fix = `run \`tri stop -p ${busy.project}\` first, or choose another name`;
    reference.fail(
      `a database of ${busy.project} runs on the volume ${name}, and a second one corrupts it`,
      fix,
      "data",
    );
  }
  if (existing !== undefined || holders[0] === undefined) return existing?.folder;
  warnings.add(`the volume ${name} is shared with ${projects}`);
  return { ...holders[0].folder, isBorrowed: true };
}

/** Whether a PersistentVolume gives the folder to the claim `name`. A tenant can annotate a claim with any folder. */
export function isGivenTo({ project, storage }: Context, name: string, folder: NodeFolder): boolean {
  const { folders = [] } = storage ?? {};
  return folders.some(
    ({ path, volumeName }) => path === folder.path && volumeName.startsWith(`${project.name}.${name}.`),
  );
}
