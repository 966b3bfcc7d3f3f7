/** Admission for ProjectClones and for their copies. The rules of a copy ignore the caller, as Pod Security does. */
import {
  CLUSTERROLEBINDINGS,
  type KubeObject,
  NAMESPACES,
  PROJECTCLONES,
  type PersistentVolume,
  type Pod,
  type Project,
  ROLEBINDINGS,
  type Resource,
  type RoleBinding,
} from "@trireme/api";
import {
  COPY_MARK,
  COPY_RESTORING,
  ISOLATION_POLICY,
  LOCAL_PATH_PROVISIONER,
  PUSHED_IMAGES_CONFIGMAP,
  USERS_NAMESPACE,
  confined,
  controllerUser,
  copyMarkOf,
  copyPodProblem,
  isReadOnlyFolder,
} from "@trireme/extensions";
import type { Authorizer } from "../auth/authorizer.ts";
import { PROJECT_RULES } from "../auth/project-user.ts";
import { uncovered } from "../auth/rbac/cover.ts";
import type { AdmissionRequest, ClusterReads, DeletionRequest } from "../registry/admission.ts";
import { deepEqual } from "../registry/equality.ts";
import { forbidden } from "../registry/errors.ts";
import { type AdmissionPlugin, isCore } from "./plugin.ts";
import { templateOf } from "./pod-templates.ts";
import { settingsOf } from "./settings.ts";

const CONTROLLER = controllerUser("clone-controller");

const isClone = ({ group, resource }: Resource): boolean =>
  group === PROJECTCLONES.group && resource === PROJECTCLONES.resource;
const isIsolation = ({ kind }: Resource, { metadata }: KubeObject): boolean =>
  kind === "NetworkPolicy" && metadata.name === ISOLATION_POLICY;

/** Only a copy becomes a precondition of the write. Whether a namespace is one never changes. */
function copyNamed(cluster: ClusterReads, name = ""): KubeObject | undefined {
  const cached = cluster.peek(NAMESPACES as Resource, undefined, name);
  const namespace = cached && !copyMarkOf(cached) ? undefined : cluster.get(NAMESPACES as Resource, undefined, name);
  return copyMarkOf(namespace) && namespace;
}

/** The author of a ProjectClone must already have the data and the Secrets that it copies, and a right to its name. */
export function cloneAuthor(authorizer: Authorizer): AdmissionPlugin {
  return {
    name: "CloneAuthor",
    appliesTo: ({ resource, old }) => isClone(resource) && old === undefined,
    validate({ cluster, isUndo, object: { metadata }, resource, user }) {
      const { name, namespace = "" } = metadata;
      const reject = (reason: string): never => {
        throw forbidden(resource, name, reason);
      };
      if (copyNamed(cluster, namespace)) reject(`${namespace} is a copy, and has no backups`);
      if (uncovered(authorizer.rulesOf(user, namespace).rules, PROJECT_RULES).length > 0)
        reject(`a copy needs the role "edit" in ${namespace}`);
      if (!isUndo && authorizer.authorize(user, { verb: "create", group: "", resource: "namespaces" }).allowed)
        return [];
      if (!name.startsWith(`${namespace}-`)) reject(`the name of a copy must begin with "${namespace}-"`);
      return hasPrivileges(cluster, name) ? reject(`the name "${name}" is reserved`) : [];
    },
  };
}

/** Whether a namespace of this name would have rights, although it may not exist yet. */
function hasPrivileges(cluster: ClusterReads, name: string): boolean {
  if ([USERS_NAMESPACE, ...settingsOf(cluster)["pod-security.exempt-namespaces"]].includes(name)) return true;
  const bindings = [CLUSTERROLEBINDINGS, ROLEBINDINGS].flatMap((kind) => [...cluster.list(kind as Resource)]);
  return (bindings as RoleBinding[]).some(({ metadata, subjects = [] }) =>
    subjects.some(
      (one) =>
        metadata.namespace !== name &&
        (one.namespace === name || /^system:serviceaccounts?:([^:]+)/.exec(one.name)?.[1] === name),
    ),
  );
}

/** Sets the marks by which the controller deletes namespaces and volumes, and keeps other volumes from a copy. */
export const copyMarks: AdmissionPlugin = {
  name: "CopyMarks",
  appliesTo: ({ resource }) => isCore(resource, "namespaces") || isCore(resource, "persistentvolumes"),
  reads: ({ object }) => {
    const name = (object as Partial<PersistentVolume>).spec?.claimRef?.namespace;
    return name ? [{ resource: NAMESPACES as Resource, namespace: undefined, name }] : [];
  },
  mutate(request) {
    const { [COPY_MARK]: given, ...annotations } = request.object.metadata.annotations ?? {};
    const mark = trueMark(request);
    if (mark === given) return request.object;
    if (mark !== undefined) annotations[COPY_MARK] = mark;
    return { ...request.object, metadata: { ...request.object.metadata, annotations } };
  },
  validate(request) {
    const { cluster, object, old, resource, user } = request;
    const { annotations = {}, name } = object.metadata;
    if (annotations[COPY_MARK] !== trueMark(request)) throw forbidden(resource, name, `${COPY_MARK} is read-only`);
    const { claimRef } = (object as Partial<PersistentVolume>).spec ?? {};
    if (claimRef === undefined || deepEqual(claimRef, (old as PersistentVolume | undefined)?.spec.claimRef)) return [];
    const copy = copyNamed(cluster, claimRef.namespace);
    if (copy === undefined) return [];
    const isNew = annotations["pv.kubernetes.io/provisioned-by"] === LOCAL_PATH_PROVISIONER;
    const isShared = user.name === CONTROLLER && isReadOnlyFolder(object as PersistentVolume);
    if (old ? copyMarkOf(old)?.uid === copyMarkOf(copy)!.uid : isNew || isShared) return [];
    throw forbidden(resource, name, `${claimRef.namespace} is a copy, which shares no folder or volume`);
  },
};

function trueMark({ cluster, object, old, resource, user }: AdmissionRequest): string | undefined {
  if (old !== undefined) return old.metadata.annotations?.[COPY_MARK];
  if (isCore(resource, "namespaces"))
    return user.name === CONTROLLER ? object.metadata.annotations?.[COPY_MARK] : undefined;
  const name = (object as Partial<PersistentVolume>).spec?.claimRef?.namespace;
  return name && copyNamed(cluster, name)?.metadata.annotations?.[COPY_MARK];
}

/** Keeps a copy from reaching out, and the controller from writing anything but copies. */
export const copies: AdmissionPlugin = {
  name: "Copies",
  appliesTo: ({ subresource }) => subresource !== "status",
  mutate({ cluster, object, old, resource }) {
    const mark = resource.namespaced ? copyMarkOf(copyNamed(cluster, object.metadata.namespace)) : undefined;
    if (mark === undefined) return object;
    if (resource.kind !== "Project") return confined(mark, resource.kind, object, old);
    // An administrator's request for the project's hosts would share them.
    const { hosts: _, ...spec } = (object as Partial<Project>).spec ?? {};
    return { ...object, spec };
  },
  validate(request) {
    const { cluster, object, resource, user } = request;
    checkController(request);
    const copy = resource.namespaced ? copyNamed(cluster, object.metadata.namespace) : undefined;
    if (copy === undefined) return [];
    const { name } = object.metadata;
    if (isIsolation(resource, object) && user.name !== CONTROLLER)
      throw forbidden(resource, name, "it isolates a copy");
    // A webhook may have changed the object. Its node ports are allocated by now.
    if (!deepEqual(object, confined(copyMarkOf(copy)!, resource.kind, object, object)))
      throw forbidden(resource, name, "it would reach out of a copy");
    const pod = isCore(resource, "pods") ? (object as Pod) : templateOf(resource, object);
    if (pod === undefined) return [];
    if (copy.metadata.annotations?.[COPY_RESTORING] !== undefined)
      throw forbidden(resource, name, `the copy ${copy.metadata.name} does not have its data yet`);
    const problem = copyPodProblem({ annotations: pod.metadata?.annotations ?? {}, spec: pod.spec });
    if (problem !== undefined) throw forbidden(resource, name, problem);
    return [];
  },
  validateDeletion(request) {
    const { cluster, object, resource } = request;
    checkController(request);
    const copy = isIsolation(resource, object) ? copyNamed(cluster, object.metadata.namespace) : undefined;
    if (copy && !copy.metadata.deletionTimestamp) throw forbidden(resource, object.metadata.name, "it isolates a copy");
    return [];
  },
};

function checkController({ cluster, object, resource, user }: AdmissionRequest | DeletionRequest): void {
  if (user.name !== CONTROLLER || isClone(resource)) return;
  const { name, namespace } = object.metadata;
  if (isCore(resource, "configmaps") && deepEqual({ name, namespace }, PUSHED_IMAGES_CONFIGMAP)) return;
  if (resource.namespaced ? copyNamed(cluster, namespace) : copyMarkOf(object)) return;
  throw forbidden(resource, name, "the clone controller changes only copies");
}
