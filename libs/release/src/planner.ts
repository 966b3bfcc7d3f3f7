/** The requests of a plan, for the command line, the web interface and the controller. Only `apply*` write. */
import {
  type Api,
  type AppliedObject,
  CONFIGMAPS,
  type ConfigMap,
  type Deployment,
  ENDPOINTSLICES,
  type EndpointSlice,
  type KubeObject,
  MAX_MANIFEST_BYTES,
  MAX_MANIFEST_OBJECTS,
  MEMBER_KINDS,
  NODES,
  type Node,
  PERSISTENTVOLUMECLAIMS,
  PERSISTENTVOLUMES,
  PODS,
  type PersistentVolume,
  type PersistentVolumeClaim,
  type Pod,
  type PodLike,
  type ProjectProblem,
  type ResourceName,
  builtInKindOf,
  claimsOf,
  describeViolations,
  formatLevel,
  inWriteOrder,
  isNodeReady,
  isPodReady,
  isPrerequisite,
  jsonEqual,
  parseWarnings,
  podSecurityViolations,
  podTemplateOf,
  resourceForKind,
  stringifyObject,
} from "@trireme/api";
import {
  type ErrorCode,
  type ErrorDetails,
  TriremeError,
  errorFrom,
  hasCode,
  ignoring,
  parseJson,
  reasonOf,
} from "@trireme/base";
import { describeKeptRestrictions, memberSelector, withKeptRestrictions } from "@trireme/compose";
import {
  COMPOSE_MANAGER,
  type ClusterSettings,
  SETTINGS_CONFIGMAP,
  clusterSettings,
  defaultPodSecurity,
  hasBackups,
  homeOf,
  isPinned,
} from "@trireme/contracts";
import { isClaim } from "./deletions.ts";
import { keptReplicas } from "./overrides.ts";
import { withLiveStorage } from "./rollback-data.ts";
import {
  type Change,
  type Deployed,
  type Plan,
  type ReleaseRequest,
  createsNamespace,
  dataWarning,
  forcedRestarts,
  mayMigrate,
  planOf,
} from "./plan.ts";
import { desiredState, hasOlderData } from "./revisions.ts";
import { idOf, selectedObjects } from "./selection.ts";
import { isRolledOut } from "./service-state.ts";
import { readRecord, storeOf } from "./store.ts";
import { nodeDownProblems, oneOffProblems } from "./stranded.ts";
import { inheritedTasks, planTasks, runsAgain } from "./tasks.ts";

/** The errors that a repeated request would get as well. */
export const REJECTIONS: readonly ErrorCode[] = ["BadRequest", "Forbidden", "Invalid", "RequestEntityTooLarge"];
const UNUSED_NAME = "tri-dry-run-replacement";

/** An object to apply. Only those of a release, which have {@link COMPOSE_MANAGER}, are ever replaced. */
export interface Applied {
  readonly resource: ResourceName;
  readonly object: KubeObject;
  readonly fieldManager: string;
}

/** `live` is the object in the cluster, if the caller has read it. */
export function asApplied(object: KubeObject, live?: KubeObject) {
  return {
    resource: resourceForKind(object.apiVersion ?? "", object.kind ?? "")!,
    object: live && isClaim(object) ? withLiveStorage(object, live) : object,
    fieldManager: COMPOSE_MANAGER,
  };
}

export async function listMembers(api: Api, name: string, kinds: readonly ResourceName[] = MEMBER_KINDS) {
  const lists = kinds.map((kind) => api.resource<KubeObject>(kind, name).list({ labelSelector: memberSelector(name) }));
  return (await Promise.all(lists)).flatMap(({ items }) => items);
}

/** Returns the members of a project, and all claims of its namespace. */
export async function readMembers(api: Api, name: string): Promise<Pick<Deployed, "claims" | "members">> {
  const [claims, members] = await Promise.all([
    api.resource<PersistentVolumeClaim>(PERSISTENTVOLUMECLAIMS, name).list(),
    listMembers(api, name),
  ]);
  return { claims: claims.items, members };
}

export async function readDeployed(api: Api, name: string, store = storeOf(api, name)): Promise<Deployed> {
  const warnings: string[] = [];
  const [record, objects] = await Promise.all([
    readRecord(store, (secret, reason) => warnings.push(`${secret} of ${name} is skipped: ${reason}`)),
    readMembers(api, name),
  ]);
  return { ...record, ...objects, warnings };
}

/** Returns the cluster's settings, or undefined if there are none or the caller may not read them. */
export async function readSettings(api: Api): Promise<ClusterSettings | undefined> {
  const { name, namespace } = SETTINGS_CONFIGMAP;
  const found = await ignoring(["Forbidden", "NotFound"], api.resource<ConfigMap>(CONFIGMAPS, namespace).get(name));
  return found && clusterSettings(found.data);
}

export function readLive(api: Api, { resource, object: { metadata } }: Omit<Applied, "fieldManager">) {
  return ignoring("NotFound", api.resource<KubeObject>(resource, metadata.namespace).get(metadata.name));
}

/** Sends a server-side apply, and returns the resulting object. Idempotent. */
export function applyObject(
  api: Api,
  { resource, object, fieldManager }: Applied,
  options: { readonly dryRun?: true; readonly onWarnings?: (headers: string) => void } = {},
): Promise<KubeObject> {
  const { name, namespace } = object.metadata;
  const patch = { type: "apply", body: object, fieldManager, force: true, fieldValidation: "Strict" } as const;
  return api
    .resource<KubeObject>(resource, resource.namespaced ? namespace : undefined)
    .patch(name, { ...patch, ...options });
}

/** Returns the change of an object from `before` to `after`. */
export function changeOf(object: KubeObject, before: KubeObject | undefined, after: KubeObject): Change {
  if (before === undefined) return { object, after, result: "created" };
  const isSame = jsonEqual(desiredState(before), desiredState(after));
  return { object, before, after, result: isSame ? "unchanged" : "configured" };
}

/** Dry-runs an object whose live form is `before`. Returns {@link REJECTIONS} in the change, and throws other errors. */
export async function planObject(api: Api, applied: Applied, before: KubeObject | undefined): Promise<Change> {
  const { object } = applied;
  const replicas = before && applied.fieldManager === COMPOSE_MANAGER ? keptReplicas(before, object) : undefined;
  const sent = replicas === undefined ? object : { ...object, spec: { ...(object as Deployment).spec, replicas } };
  let warnings: string[] = [];
  try {
    const onWarnings = (text: string) => (warnings = parseWarnings(text));
    const after = await applyObject(api, { ...applied, object: sent }, { dryRun: true, onWarnings });
    return { ...changeOf(object, before, after), warnings };
  } catch (thrown) {
    if (!hasCode(thrown, REJECTIONS)) throw thrown;
    // A claim is never replaced, since its data would be lost.
    const isReplaceable = applied.fieldManager === COMPOSE_MANAGER && !isClaim(object) && hasCode(thrown, "Invalid");
    const after = before && isReplaceable ? await planReplacement(api, applied, before) : undefined;
    if (after !== undefined && !(after instanceof TriremeError)) return { object, before, after, result: "replaced" };
    const rejection = after ?? errorFrom(thrown);
    return { object, before, after: object, result: before ? "configured" : "created", rejection };
  }
}

/**
 * Returns the object as a creation would give it, or why admission would forbid that. If it is valid, the update was
 * rejected for an immutable field.
 */
async function planReplacement(api: Api, applied: Applied, { metadata }: KubeObject) {
  const object = { ...applied.object, metadata: { ...applied.object.metadata, name: UNUSED_NAME } };
  let created: KubeObject;
  try {
    created = await applyObject(api, { ...applied, object }, { dryRun: true });
  } catch (thrown) {
    if (!hasCode(thrown, REJECTIONS)) throw thrown;
    const { code, details, message } = errorFrom(thrown);
    if (code !== "Forbidden") return undefined;
    return new TriremeError(code, message.replaceAll(UNUSED_NAME, metadata.name), { details });
  }
  // The server copies the name and the uid into a Job's labels and selector.
  const text = stringifyObject(created).replaceAll(UNUSED_NAME, metadata.name);
  return parseJson(text.replaceAll(created.metadata.uid ?? UNUSED_NAME, metadata.uid ?? "")) as KubeObject;
}

/** The outcome of one object. It is empty if the apply has ended before the object. */
export interface ObjectOutcome extends Omit<AppliedObject, "error"> {
  readonly error?: TriremeError;
}

/** A server that rejects the caller before it reads a larger body may reset the connection. */
const UNREAD_BYTES = 16 * 1024;

/**
 * Has the server apply objects of one field manager, and take their fields from other managers. Returns an outcome for
 * each. Idempotent.
 */
export async function applyManifest(api: Api, all: readonly Applied[], dryRun: boolean): Promise<ObjectOutcome[]> {
  if (all.length === 0) return [];
  // The server rejects the whole manifest if its caller may change nothing, or if it has an aggregated API's objects.
  const items = await ignoring(["Forbidden", "MethodNotAllowed"], applyAtOnce(api, all, dryRun));
  if (items === undefined) return applyEach(api, all, dryRun);
  return items.map(({ error, ...item }) => {
    if (error === undefined) return item;
    const options = { details: (error.details ?? {}) as ErrorDetails, cause: { httpStatus: error.code } };
    return { error: new TriremeError(error.reason as ErrorCode, error.message!, options) };
  });
}

async function applyAtOnce(api: Api, all: readonly Applied[], dryRun: boolean) {
  const query = { fieldManager: all[0]!.fieldManager, force: "true", ...(dryRun && { dryRun: "All" }) };
  const list = { apiVersion: "v1", kind: "List", items: all.map(({ object }) => object) };
  const bytes = new TextEncoder().encode(JSON.stringify(list)).length;
  if (api.applyManifest === undefined || bytes > MAX_MANIFEST_BYTES || all.length > MAX_MANIFEST_OBJECTS) return;
  if (bytes > UNREAD_BYTES) await ignoring("BadRequest", api.applyManifest({ ...list, items: [] }, query));
  return (await api.applyManifest(list, query)).items;
}

/**
 * Sends a request for each object, if the server cannot take them at once. Such a dry run does not see the earlier
 * objects, so it ignores the rejections that they may explain.
 */
async function applyEach(api: Api, all: readonly Applied[], dryRun: boolean): Promise<ObjectOutcome[]> {
  const outcomes = all.map((): ObjectOutcome => ({}));
  let lacksPrerequisite = false;
  for (const [index, object] of inWriteOrder(all.map((one) => one.object))) {
    const applied = all[index]!;
    let before: KubeObject | undefined;
    try {
      before = await readLive(api, applied);
      const change = dryRun
        ? await planObject(api, applied, before)
        : changeOf(object, before, await applyObject(api, applied));
      if (change.rejection) throw change.rejection;
      outcomes[index] = change as ObjectOutcome;
    } catch (thrown) {
      const isRejected = dryRun && hasCode(thrown, [...REJECTIONS, "NotFound"]);
      const isDependent = hasCode(thrown, "NotFound") || ["", "Pod"].includes(builtInKindOf(object));
      const unchecked = { result: before ? "configured" : "created", before } as const;
      outcomes[index] = isRejected && isDependent && lacksPrerequisite ? unchecked : { error: errorFrom(thrown) };
      if (!isRejected) break;
    }
    lacksPrerequisite ||= isPrerequisite(object) && outcomes[index].result !== "unchanged";
  }
  return outcomes;
}

/**
 * Plans the release of a request. The controller decides again. An object needs no request if `isApplied` finds that its
 * member has it already.
 */
export async function planRelease(
  api: Api,
  request: ReleaseRequest,
  isApplied?: (object: KubeObject, member: KubeObject) => boolean,
): Promise<Plan> {
  const { conversion, deployed, spec } = request;
  const isRollback = spec.rollbackTo !== undefined;
  const version = isRollback ? withKeptRestrictions(request.version, deployed.members) : request.version;
  const objects = conversion?.objects ?? selectedObjects(version.objects, spec.skipServices ?? []);
  const changes: Change[] = [];
  for (const object of objects) {
    const member = deployed.members.find((one) => idOf(one) === idOf(object) && isApplied?.(object, one));
    const before = member ?? (await readLive(api, asApplied(object)));
    // The Namespace is the first object.
    if (object.kind === "Namespace" && before === undefined) {
      changes.push(...(await planCreation(api, objects)));
      break;
    }
    if (before?.kind === "Namespace") changes.push(changeOf(object, before, before));
    else if (member) changes.push(changeOf(object, member, member));
    else changes.push(await planObject(api, asApplied(object, before), before));
  }
  const denied = await podSecurityProblems(api, version.name, changes, createsNamespace(changes));
  const planned = withTaskPlan(request, changes);
  const blocked = request.isOneOff ? [] : await blockedByNodes(api, request, planned);
  const problems = [...request.problems, ...denied, ...blocked];
  const warning = await readDataWarning(api, request, planned);
  const slices = await readSlices(api, version.name);
  const plan = planOf({ ...request, version, problems, dataWarning: warning }, planned, slices);
  // The controller recognizes a rollback by the unchanged version, and adds the restrictions itself.
  const kept = isRollback ? describeKeptRestrictions(request.version, deployed.members) : [];
  return { ...plan, version: request.version, cautions: [...plan.cautions, ...kept] };
}

/** Returns the endpoints of a project's Services, or undefined if the caller may not read them. */
async function readSlices(api: Api, name: string): Promise<readonly EndpointSlice[] | undefined> {
  const listing = api.resource<EndpointSlice>(ENDPOINTSLICES, name).list({ labelSelector: memberSelector(name) });
  return (await ignoring("Forbidden", listing))?.items;
}

async function readDataWarning(api: Api, request: ReleaseRequest, changes: readonly Change[]) {
  if (!mayMigrate(request, changes)) return undefined;
  const settings = await readSettings(api);
  return dataWarning(request, settings === undefined || hasBackups(settings));
}

async function blockedByNodes(api: Api, request: ReleaseRequest, changes: readonly Change[]) {
  const { deployed, recreated, spec, version } = request;
  const { members } = deployed;
  const restarted = forcedRestarts({ changes, recreated }).restartServices;
  const isIdle = restarted.length === 0 && changes.every(({ result }) => result === "unchanged");
  if (members.length === 0 || isIdle) return [];
  const { items: pods } = await api.resource<Pod>(PODS, version.name).list();
  const lostClaims = await readLostClaims(api, version.name, pods);
  const isRollback = spec.rollbackTo !== undefined;
  return nodeDownProblems({ members, pods, lostClaims }, changes, { isRollback, restarted });
}

/** Returns why a new pod without a controller would wait for a node that is down. */
export async function readOneOffProblems(api: Api, namespace: string, members: readonly KubeObject[], pod: Pod) {
  const { items: pods } = await api.resource<Pod>(PODS, namespace).list();
  return oneOffProblems({ members, pods, lostClaims: await readLostClaims(api, namespace, [...pods, pod]) }, pod);
}

/**
 * Returns the nodes that are down or removed, by the claims for which pods without a node wait. It is empty for a
 * tenant, who may read neither volumes nor nodes.
 */
async function readLostClaims(api: Api, namespace: string, pods: readonly Pod[]): Promise<Map<string, string>> {
  const served = pods.filter(isPodReady).flatMap(({ spec }) => claimsOf(spec));
  const awaited = new Set(pods.flatMap(({ spec }) => (spec.nodeName ? [] : claimsOf(spec))));
  const lostNodeOf = async (name: string): Promise<string | undefined> => {
    const { volumeName } = (await api.resource<PersistentVolumeClaim>(PERSISTENTVOLUMECLAIMS, namespace).get(name))
      .spec;
    const volume = volumeName ? await api.resource<PersistentVolume>(PERSISTENTVOLUMES).get(volumeName) : undefined;
    if (volume === undefined || !isPinned(volume)) return undefined;
    const node = await ignoring("NotFound", api.resource<Node>(NODES).get(homeOf(volume)));
    return node !== undefined && isNodeReady(node) ? undefined : homeOf(volume);
  };
  const lost = new Map<string, string>();
  for (const name of awaited) {
    const node = served.includes(name) ? undefined : await ignoring(["Forbidden", "NotFound"], lostNodeOf(name));
    if (node !== undefined) lost.set(name, node);
  }
  return lost;
}

/** Marks the tasks that run again, and leaves out those that the release omits. */
function withTaskPlan(
  { deployed: { members, project, revisions }, spec, version }: ReleaseRequest,
  changes: readonly Change[],
): Change[] {
  const target = revisions.findLast(({ revision }) => revision === spec.rollbackTo);
  const hasItsData = target !== undefined && (spec.restore !== undefined || !hasOlderData(revisions, target.revision));
  const completed = hasItsData ? (target.completedTasks ?? []) : inheritedTasks(revisions, version, members);
  const { omitted, repeated } = planTasks({
    objects: version.objects,
    dryRuns: changes,
    completed,
    due: project?.status?.dueTasks ?? [],
    isRollback: target !== undefined,
  });
  const objects = target ? [] : changes.map(({ object }) => object);
  return changes.flatMap((change) => {
    const { before, object } = change;
    if (!isRolledOut(object)) return change;
    if (omitted.includes(object.metadata.name)) return [];
    const isRepeated = before && (repeated.includes(object.metadata.name) || runsAgain(before, objects));
    return isRepeated ? { ...change, result: "replaced" } : change;
  });
}

/** Dry-runs the objects of a new project together with their namespace. */
async function planCreation(api: Api, objects: readonly KubeObject[]): Promise<Change[]> {
  const outcomes = await applyManifest(
    api,
    objects.map((one) => asApplied(one)),
    true,
  );
  return objects.map((object, i) => {
    const { after = object, warnings = [], error } = outcomes[i]!;
    if (error !== undefined && !hasCode(error, [...REJECTIONS, "NotFound"])) throw error;
    return { object, after, result: "created", warnings, ...(error && { rejection: error }) };
  });
}

/** Reports the workloads whose pods Pod Security would reject. The API accepts such a workload, which then has no pods. */
export async function podSecurityProblems(
  api: Api,
  project: string,
  changes: readonly Change[],
  isNew: boolean,
): Promise<ProjectProblem[]> {
  const settings = isNew ? await readSettings(api) : undefined;
  const fix = isNew
    ? `remove these keys, or add ${project} to the setting pod-security.exempt-namespaces`
    : "remove these keys, or have an administrator give the project's users root on the nodes: " +
      `\`kubectl label --overwrite namespace ${project} pod-security.kubernetes.io/enforce=privileged\``;
  const problems: ProjectProblem[] = [];
  for (const { object, result } of changes) {
    const { metadata, spec } = podTemplateOf(object) ?? {};
    if (spec === undefined || result === "unchanged") continue;
    const pod = { annotations: metadata?.annotations ?? {}, spec };
    const violation = isNew ? defaultViolation(settings, project, pod) : await podViolation(api, project, pod);
    if (violation === undefined) continue;
    const {
      kind = "",
      metadata: { name },
    } = object;
    const message = `the project ${project} may not run ${name}: it ${violation}`;
    problems.push({ id: "policy-denied", message, kind, name, field: "spec", fix });
  }
  return problems;
}

function defaultViolation(settings: ClusterSettings | undefined, namespace: string, pod: PodLike): string | undefined {
  if (settings === undefined || settings["pod-security.exempt-namespaces"].includes(namespace)) return undefined;
  if (settings["pod-security.exempt-runtime-classes"].includes(pod.spec.runtimeClassName ?? "")) return undefined;
  const { enforce } = defaultPodSecurity(settings);
  const found = podSecurityViolations(enforce, pod);
  return found.length === 0
    ? undefined
    : `violates PodSecurity "${formatLevel(enforce)}": ${describeViolations(found)}`;
}

async function podViolation(api: Api, namespace: string, { annotations, spec }: PodLike): Promise<string | undefined> {
  const object = { apiVersion: "v1", kind: "Pod", metadata: { name: UNUSED_NAME, namespace, annotations }, spec };
  try {
    await applyObject(api, { resource: PODS, object, fieldManager: COMPOSE_MANAGER }, { dryRun: true });
    return undefined;
  } catch (thrown) {
    // Other rejections, such as that of a full quota, may end once the old pods are gone.
    if (!hasCode(thrown, [...REJECTIONS, "NotFound"])) throw thrown;
    return reasonOf(thrown) === "ViolatesPodSecurity" ? errorFrom(thrown).details.causes![0]!.message : undefined;
  }
}
