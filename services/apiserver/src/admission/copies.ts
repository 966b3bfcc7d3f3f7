/** Admission for ProjectClones and for their copies. The rules of a copy ignore the caller, as Pod Security does. */
import {
  CLUSTERROLEBINDINGS,
  type KubeObject,
  NAMESPACES,
  PERSISTENTVOLUMES,
  PROJECTCLONES,
  type PersistentVolume,
  type PersistentVolumeClaim,
  type Pod,
  type Project,
  ROLEBINDINGS,
  type Resource,
  type RoleBinding,
  STORAGECLASSES,
  type StorageClass,
  type PushedImage,
} from "@trireme/api";
import {
  COPY_CONFIRMED,
  COPY_MARK,
  COPY_RESTORING,
  type CopyMark,
  ISOLATION_POLICY,
  LOCAL_PATH_PROVISIONER,
  projectOfImage,
  USERS_NAMESPACE,
  confined,
  controllerUser,
  copyMarkOf,
  copyPodProblem,
  isReadOnlyFolder,
  localPathClassName,
  unconfirmedCopy,
} from "@trireme/contracts";
import type { Authorizer } from "../auth/authorizer.ts";
import { PROJECT_RULES } from "../auth/project-user.ts";
import { uncovered } from "../auth/rbac/cover.ts";
import type { AdmissionRequest, ClusterReads, DeletionRequest } from "../registry/admission.ts";
import { deepEqual } from "../registry/equality.ts";
import { forbidden } from "../registry/errors.ts";
import { type AdmissionPlugin, isCore } from "./plugin.ts";
import { isImageResource } from "./pushed-images.ts";
import { templateOf } from "./pod-templates.ts";
import { settingsOf } from "./settings.ts";

const CONTROLLER = controllerUser("clone-controller");

/** Besides those of its copies, a project may have this many ProjectClones: verifications and refused ones. */
const SPARE_CLONES = 10;

/** The name of a ServiceAccount, or of the group of those in a namespace. */
const ACCOUNTS = /^system:serviceaccounts?:([^:]+)/;

const isClone = ({ group, resource }: Resource): boolean =>
  group === PROJECTCLONES.group && resource === PROJECTCLONES.resource;
const isIsolation = ({ kind }: Resource, { metadata }: KubeObject): boolean =>
  kind === "NetworkPolicy" && metadata.name === ISOLATION_POLICY;

const mayCreateNamespaces = (authorizer: Authorizer, { user }: AdmissionRequest): boolean =>
  authorizer.authorize(user, { verb: "create", group: "", resource: "namespaces" }).allowed;

/** Only a copy becomes a precondition of the write. Whether a namespace is one never changes. */
export function copyNamed(cluster: ClusterReads, name = ""): KubeObject | undefined {
  const cached = cluster.peek(NAMESPACES as Resource, undefined, name);
  const namespace = cached && !copyMarkOf(cached) ? undefined : cluster.get(NAMESPACES as Resource, undefined, name);
  return copyMarkOf(namespace) && namespace;
}

/** The author of a ProjectClone must already have the data and the Secrets that it copies, and a right to its name. */
export function cloneAuthor(authorizer: Authorizer): AdmissionPlugin {
  const isByAdministrator = (request: AdmissionRequest): boolean =>
    !request.isUndo && mayCreateNamespaces(authorizer, request);
  return {
    name: "CloneAuthor",
    appliesTo: ({ resource, subresource }) => isClone(resource) && subresource === undefined,
    mutate(request) {
      const { object, old } = request;
      const { [COPY_CONFIRMED]: _, ...annotations } = object.metadata.annotations ?? {};
      if (old?.metadata.annotations?.[COPY_CONFIRMED] || isByAdministrator(request))
        annotations[COPY_CONFIRMED] = "true";
      return { ...object, metadata: { ...object.metadata, annotations } };
    },
    validate(request) {
      const { cluster, object, old, resource, user } = request;
      if (old !== undefined) return [];
      const { name, namespace = "" } = object.metadata;
      const reject = (reason: string): never => {
        throw forbidden(resource, name, reason);
      };
      if (copyNamed(cluster, namespace)) reject(`${namespace} is a copy, and has no backups`);
      const limit = settingsOf(cluster)["clones.max-per-project"] + SPARE_CLONES;
      if ([...cluster.list(resource, namespace)].length >= limit) reject(`${namespace} has ${limit} ProjectClones`);
      if (uncovered(authorizer.rulesOf(user, namespace).rules, PROJECT_RULES).length > 0)
        reject(`a copy needs the role "edit" in ${namespace}`);
      if (isByAdministrator(request)) return [];
      if (!name.startsWith(`${namespace}-`)) reject(`the name of a copy must begin with "${namespace}-"`);
      return hasPrivileges(cluster, name) || hasRemains(cluster, name) ? reject(`the name "${name}" is reserved`) : [];
    },
  };
}

/** Whether a project of this name is being deleted, or has left volumes. A successor would prevent its return. */
function hasRemains(cluster: ClusterReads, name: string): boolean {
  const namespace = cluster.peek(NAMESPACES as Resource, undefined, name);
  if (namespace?.metadata.deletionTimestamp && !copyMarkOf(namespace)) return true;
  const volumes = [...cluster.list(PERSISTENTVOLUMES as Resource)] as PersistentVolume[];
  return volumes.some((one) => one.spec.claimRef?.namespace === name && !copyMarkOf(one));
}

const problemOf = (cluster: ClusterReads, mark: CopyMark) =>
  unconfirmedCopy(mark, cluster.get(PROJECTCLONES as Resource, mark.source, mark.name));

/** Keeps an administrator from giving a project, passwords or rights to a copy that it does not know of. */
export function unconfirmedCopies(authorizer: Authorizer): AdmissionPlugin {
  // The components of the cluster bring nothing of their own.
  const isComponent = (name: string): boolean => name === CONTROLLER || /^system:(?!serviceaccount:)/.test(name);
  return {
    name: "UnconfirmedCopies",
    appliesTo: ({ subresource, user }) => subresource === undefined && !isComponent(user.name),
    validate(request) {
      const { cluster, object, old, resource } = request;
      // The removal of a copy may need that of a finalizer.
      if (old?.metadata.deletionTimestamp && deepEqual({ ...object, metadata: old.metadata }, old)) return [];
      const own = isCore(resource, "namespaces") ? old?.metadata.name : object.metadata.namespace;
      const before = namespacesNamedBy(resource, old);
      const added = [...namespacesNamedBy(resource, object)].filter(
        (name) => !before.has(name) && cluster.peek(NAMESPACES as Resource, undefined, name),
      );
      for (const name of own === undefined ? added : [own, ...added]) {
        const mark = copyMarkOf(copyNamed(cluster, name));
        const problem = mark && mayCreateNamespaces(authorizer, request) && problemOf(cluster, mark);
        if (problem) throw forbidden(resource, object.metadata.name, `${problem.message}; ${problem.fix}`);
      }
      return [];
    },
  };
}

/** Returns the namespaces to which an object gives rights or requests, as bindings, webhooks and APIServices do. */
function namespacesNamedBy({ kind, namespaced }: Resource, object: KubeObject | undefined): Set<string> {
  const names = new Set<string>();
  if (namespaced && kind !== "RoleBinding") return names;
  JSON.stringify({ ...object, metadata: undefined }, (key, value: unknown) => {
    const name = typeof value === "string" && (key === "namespace" ? value : ACCOUNTS.exec(value)?.[1]);
    if (name) names.add(name);
    return value;
  });
  return names;
}

/** Whether a namespace of this name would have rights, although it may not exist yet. */
function hasPrivileges(cluster: ClusterReads, name: string): boolean {
  if ([USERS_NAMESPACE, ...settingsOf(cluster)["pod-security.exempt-namespaces"]].includes(name)) return true;
  const bindings = [CLUSTERROLEBINDINGS, ROLEBINDINGS].flatMap((kind) => [...cluster.list(kind as Resource)]);
  return (bindings as RoleBinding[]).some(({ metadata, subjects = [] }) =>
    subjects.some(
      (one) => metadata.namespace !== name && (one.namespace === name || ACCOUNTS.exec(one.name)?.[1] === name),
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
    // A binding may have been created while the request for the copy was waiting.
    const mark = isCore(resource, "namespaces") && old === undefined ? copyMarkOf(object) : undefined;
    if (mark && problemOf(cluster, mark) && hasPrivileges(cluster, name))
      throw forbidden(resource, name, `the name "${name}" is reserved`);
    const isFolder = (one: KubeObject | undefined): boolean =>
      !!copyMarkOf(one) && isReadOnlyFolder(one as PersistentVolume);
    if (isCore(resource, "persistentvolumes") && isFolder(old) && !isFolder(object))
      throw forbidden(resource, name, "a copy only reads the folders of its project");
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
    if (isCore(resource, "persistentvolumeclaims") && old === undefined) {
      const claim = confined(mark, resource.kind, object) as Partial<PersistentVolumeClaim> & KubeObject;
      const classes = [...cluster.list(STORAGECLASSES as Resource)] as StorageClass[];
      if (claim.spec?.storageClassName) claim.spec.storageClassName = localPathClassName(classes);
      return claim;
    }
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
  if (isImageResource(resource) && copyNamed(cluster, projectOfImage((object as PushedImage).spec.image))) return;
  if (resource.namespaced ? copyNamed(cluster, namespace) : copyMarkOf(object)) return;
  throw forbidden(resource, name, "the clone controller changes only copies");
}
