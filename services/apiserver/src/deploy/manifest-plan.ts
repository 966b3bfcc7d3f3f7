/** Turns a manifest into the release of a project. */
import {
  type KubeObject,
  NAMESPACES,
  PROJECTS,
  type Project,
  builtInKindOf,
  groupResource,
  shorten,
} from "@trireme/api";
import { TriremeError, ignoring } from "@trireme/base";
import { isReservedName } from "@trireme/compose";
import { APPLY_MANAGER, COMPOSE_MANAGER, MANIFEST_SERVICE, PART_OF_LABEL } from "@trireme/contracts";
import {
  asApplied,
  checkedVersion,
  idOf,
  isRolledOut,
  manifestMember,
  projectManifest,
  readLive,
  recordedChanges,
  releaseOutcome,
  replaceSpec,
  withoutNulls,
} from "@trireme/release";
import { readManifest } from "../apply/manifest.ts";
import { type ManifestCall, type ObjectChange, planManifest } from "../apply/plan.ts";
import { type ReleasePlan, planRequest } from "../compose/plan.ts";
import { bounded } from "../compose/wording.ts";
import { apiAs } from "../pipeline/caller-api.ts";
import type { Fence } from "../request/request.ts";
import type { DeployCall, DeployParts } from "./follow.ts";
import type { Manifest, Request } from "./request.ts";

export interface ManifestWriter extends DeployCall, Pick<ManifestCall, "buffer"> {
  /** The Project before the plan, if it exists. */
  readonly current: Project | undefined;
  /** Returns a fence that holds at most until the request is recorded. Throws AlreadyExists if it is recorded. */
  fence(): Promise<Fence>;
}

/**
 * Validates all objects with the caller's rights. The submission applies those that a project cannot hold, also with
 * these rights, and then requests the release of the others. Throws the errors of `planManifest`.
 */
export async function planManifestRelease(
  parts: DeployParts,
  call: ManifestWriter,
  { namespace: project, dryRun }: Request,
  source: Manifest,
): Promise<ReleasePlan> {
  const parsed = await readManifest(Buffer.from(source.text), call.caller.user);
  const manifest = { objects: parsed, namespace: source.namespace };
  const { objects, members } = await placeObjects(parts, call, project, manifest);
  const { permissions: _permissions, ...caller } = call.caller;
  let fence: Fence | undefined;
  const writer = {
    get caller() {
      return { ...caller, fence };
    },
    buffer: call.buffer,
    throwIfCancelled: () => call.signal.throwIfAborted(),
  };
  const fieldManager = (object: KubeObject): string => (members.has(object) ? COMPOSE_MANAGER : APPLY_MANAGER);
  const options = { namespace: manifest.namespace, fieldManager, force: true };
  const validated = await planManifest(parts.pipeline, writer, objects, options);
  // A manifest may repeat an object.
  const distinct = [...new Map([...members].map((one) => [idOf(one), one])).values()];
  const { current } = call;
  const running = current && !dryRun && releaseOutcome(current) === undefined ? current.spec : undefined;
  const plan = await planRequest(parts, call, { namespace: project, dryRun, members: distinct, running });
  const isMember = ({ index }: ObjectChange): boolean => members.has(objects[index]!);
  const changed = validated.changes.filter(({ result }) => result !== "unchanged");
  const warnings = validated.changes.flatMap((one) =>
    [...one.warnings, ...cautionsOf(one, manifest.objects[one.index], isMember(one))].map(
      (text) => `${nameOf(one)}: ${text}`,
    ),
  );
  return {
    changes: bounded(changed.map(describeChange)),
    warnings: bounded([...warnings, ...plan.warnings]),
    mustWait: plan.mustWait,
    async submit(spec) {
      fence = await call.fence();
      await validated.write((object) => !members.has(object));
      const differences = changed.filter(isMember).map((one) => ({ subject: nameOf(one), text: one.result }));
      // After another request, the list of skipped services would be stale.
      return plan.submit({ ...spec, changes: recordedChanges(differences) }, (store, whole) =>
        current ? replaceSpec(store, whole, current) : store.projects.create(projectManifest(project, whole)),
      );
    },
  };
}

interface Parsed extends Pick<Manifest, "namespace"> {
  readonly objects: readonly KubeObject[];
}

/** Returns the objects in the order of the manifest, with the project's namespace if that is missing. */
async function placeObjects({ pipeline }: DeployParts, call: DeployCall, project: string, manifest: Parsed) {
  if (isReservedName(project)) throw refusal(`${project} is a namespace of the cluster itself`, "use Apply and Wait");
  const api = apiAs(pipeline, call.caller, call.turn);
  const objects: KubeObject[] = [];
  const members = new Set<KubeObject>();
  for (const given of manifest.objects) {
    await call.turn();
    const namespace = given.metadata.namespace || manifest.namespace;
    if (builtInKindOf(given) === PROJECTS.kind) throw refusal("the manifest has a Project", "use Apply and Wait");
    if (isRolledOut(given) && namespace !== project) {
      const message = `${shorten(idOf(given))} is in the namespace ${shorten(namespace)}, but the project is ${project}`;
      throw refusal(message, "deploy the workloads of each namespace with a call of their own");
    }
    const object = withoutNulls({ ...given, metadata: { ...given.metadata, namespace } });
    // A malformed object is no member either, and fails the validation.
    const isMember = typeof checkedVersion(project, { name: project, objects: [object], inactive: [] }) !== "string";
    const placed = isMember ? manifestMember(project, object, await readLive(api, asApplied(object))) : given;
    objects.push(placed);
    if (isMember) members.add(placed);
  }
  const own = { apiVersion: "v1", kind: "Namespace", metadata: { name: project } };
  const exists = readLive(api, { resource: NAMESPACES, object: own }).then(Boolean);
  const isMissing = (await ignoring("Forbidden", exists)) === false;
  if (isMissing && !objects.some((one) => idOf(one) === idOf(own))) objects.push(own);
  return { objects, members };
}

const refusal = (message: string, fix: string): TriremeError => new TriremeError("BadRequest", message, { fix });

function cautionsOf(
  { before, result, target }: ObjectChange,
  given: KubeObject | undefined,
  isMember: boolean,
): string[] {
  if (result === "unchanged" || target.resource === NAMESPACES) return [];
  if (!isMember) return ["a project cannot hold this object, so it is neither observed, rolled back nor removed"];
  const cautions: string[] = [];
  if (before !== undefined && before.metadata.annotations?.[MANIFEST_SERVICE] === undefined)
    cautions.push("the manifest takes this object over; a failure of this release may not restore it");
  const label = given?.metadata.labels?.[PART_OF_LABEL] ?? before?.metadata.labels?.[PART_OF_LABEL];
  if (label !== undefined && label !== target.namespace)
    cautions.push(`the label ${PART_OF_LABEL} names the project, so "${target.namespace}" replaces "${label}"`);
  return cautions;
}

function nameOf({ target: { resource, name } }: ObjectChange): string {
  return `${groupResource({ group: resource.group, resource: resource.singular })}/${name}`;
}

function describeChange(change: ObjectChange): string {
  const { namespace = "default" } = change.target;
  return `${nameOf(change)} ${change.result}${namespace === "default" ? "" : ` (${namespace})`}`;
}
