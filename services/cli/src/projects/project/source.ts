import type { KubeObject } from "@trireme/api";
import { type Conversion, type ConvertOptions, type StoredSecret, locatorOf } from "@trireme/compose";
import type { ReleaseRequest } from "@trireme/release";
import {
  type ComposeOptions,
  checkLeftOut,
  convertProject,
  isCompose,
  readProject,
  selectServices,
  shownPlace,
} from "../../shared/compose/read.ts";
import { cliError } from "../../shared/errors/problem.ts";
import { imageFolders } from "../../lab/local/folder-images.ts";
import type { ManifestObject } from "../../kubectl/manifests/parse.ts";
import { readManifests } from "../../kubectl/manifests/read.ts";

/** The content of the files that a command names with `-f`. */
export interface Source {
  readonly manifests: readonly ManifestObject[];
  /** Converts the compose files, if there are any. `known` is what has been read from the cluster. */
  readonly convert: (
    target: ConvertOptions["target"],
    known?: Omit<ConvertOptions, "target">,
  ) => Conversion | undefined;
  /** The name of the compose project, if there is one. */
  readonly projectName: string | undefined;
  readonly projectFolder: string | undefined;
  /** The keys of the services that the command names. */
  readonly named: readonly string[];
  /** The keys of the services to apply. Undefined for all. */
  readonly selected: readonly string[] | undefined;
  /** Returns the same files, with the variables that are kept in the cluster and the folders that its pods mount. */
  readonly inCluster: (secrets: readonly StoredSecret[], mounted: readonly string[]) => Source;
  /** Folders with an `images.ts`. */
  readonly imageFolders: readonly string[];
}

export interface SourceOptions extends ComposeOptions {
  readonly namespace?: string | undefined;
  readonly dryRun?: unknown;
  /** The services to apply. Default: all. */
  readonly services?: readonly string[];
  /** With false, their dependencies are not applied. */
  readonly deps?: boolean;
}

/** Reads compose files, which are merged into one project, and manifests. Needs no cluster. */
export function readSource(paths: readonly string[], options: SourceOptions): Source {
  const { namespace, projectName = namespace, services = [] } = options;
  const composePaths = paths.filter((path) => isCompose(path));
  const load = (secrets: ComposeOptions["secrets"], mounted?: readonly string[]) =>
    composePaths.length === 0
      ? undefined
      : readProject(composePaths, {
          ...options,
          named: services,
          secrets,
          mounted,
          ...(projectName && { projectName }),
        });
  // A dry run consults no cluster, so it cannot postpone the error for a missing variable.
  const project = load(options.dryRun ? undefined : "unknown");
  const others = paths.filter((path) => !composePaths.includes(path));
  const manifests = readManifests(others);
  if (project !== undefined && namespace !== undefined && projectName !== namespace) {
    throw cliError("usage", "-n and -p differ", {
      fix: "omit one of them: a project uses the namespace of the same name",
    });
  }
  if (project === undefined && services.length > 0) {
    throw cliError("usage", `${services.join(", ")}: there is no compose file with services`, {
      fix: "name files and folders with -f",
    });
  }
  const selected = project && services.length > 0 ? selectServices(project, services, options.deps) : undefined;
  if (project && selected) checkLeftOut(project, services);
  for (const { object, place, locate } of namespace === undefined ? [] : manifests) {
    if ((object.metadata.namespace ?? namespace) === namespace) continue;
    throw cliError("usage", `namespace "${object.metadata.namespace}" does not match -n ${namespace}`, {
      place: locate?.("metadata.namespace") ?? place,
      fix: "omit -n, or remove the namespace from the file",
    });
  }
  const own = manifests.flatMap(({ object }) => (object.kind === "Secret" ? { name: object.metadata.name } : []));
  const sourceOf = (loaded: typeof project): Source => ({
    manifests,
    convert: (target, known) => loaded && convertProject(loaded, { ...known, target }),
    projectName: project?.name,
    projectFolder: project?.directory,
    named: services,
    selected,
    inCluster: (secrets, mounted) => sourceOf(load([...secrets, ...own], mounted)),
    imageFolders: imageFolders(project === undefined ? others : [project.directory, ...others]),
  });
  return sourceOf(project);
}

/** Returns the place of a project's object. With a conversion, errors point into the compose file. */
export function placeInFiles(
  object: KubeObject,
  { version, conversion }: ReleaseRequest,
): Pick<ManifestObject, "place" | "locate"> {
  const locate = conversion && locatorOf(conversion, object);
  return { place: version.name, ...(locate && { locate: (field) => shownPlace(locate(field)) }) };
}
