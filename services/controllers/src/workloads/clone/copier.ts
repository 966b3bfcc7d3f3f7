import {
  CLONE_TIMEOUT_SECONDS,
  CONFIGMAPS,
  INGRESSES,
  type KubeObject,
  LIMITRANGES,
  NAMESPACES,
  NETWORKPOLICIES,
  type NetworkPolicy,
  PERSISTENTVOLUMECLAIMS,
  PERSISTENTVOLUMES,
  PROJECTBACKUPS,
  PROJECTS,
  type ProjectClone,
  type ProjectCloneStatus,
  type ProjectCloneVolume,
  type ProjectRevision,
  ROLEBINDINGS,
  type RoleBinding,
  SECRETS,
  SERVICEACCOUNTS,
  SERVICES,
  formatTime,
  jsonEqual,
  podSecurityPolicy,
} from "@trireme/api";
import { TriremeError, ignoring } from "@trireme/base";
import { type ResourceRef, addPushedImage, listPushedImages, projectStore } from "@trireme/client";
import type { ProjectVersion } from "@trireme/compose";
import {
  COPIED_ROLES,
  COPY_RESTORING,
  type CopyMark,
  INHERITED_LABEL,
  type ReplaceRequest,
  copyMarkFor,
  defaultPodSecurity,
  hasBackups,
  isReadOnlyFolder,
  requestPatch,
} from "@trireme/contracts";
import { decodeVersion, listVersionSecrets, projectManifest, writeVersion } from "@trireme/release";
import { boundClaims } from "../../shared/claims.ts";
import type { ControllerContext } from "../../shared/context.ts";
import { settingsIn } from "../../shared/settings.ts";
import { RESTORE_ID, inPhase } from "./decide.ts";
import {
  claimFor,
  imagesFor,
  isolationPolicy,
  moved,
  namespaceFor,
  neededBy,
  sharedFolderFor,
  versionFor,
  withPolicies,
  withRestrictions,
} from "./objects.ts";
import { originOf, planCopy } from "./plan.ts";

/** The bounds of `status.notes`. */
const MAX_NOTES = 50;
const MAX_NOTE_LENGTH = 500;

/** The requests that fill one copy. Each method is idempotent. */
export class Copier {
  private readonly context: ControllerContext;
  private readonly clone: ProjectClone;
  private readonly mark: CopyMark;

  constructor(context: ControllerContext, clone: ProjectClone) {
    this.context = context;
    this.clone = clone;
    this.mark = copyMarkFor(clone);
  }

  async plan(): Promise<ProjectCloneStatus> {
    const { caches, clock } = this.context;
    const { clone, mark } = this;
    const now = clock.now();
    // The cache must include a backup that the user has made just before the request.
    await this.context.catchUp([
      { resource: PERSISTENTVOLUMES, informer: caches.volumes },
      { resource: PROJECTBACKUPS, informer: caches.backups },
    ]);
    const origin = originOf(clone, caches.backups.list(mark.source), await this.revisions(), now);
    const version = await this.read(origin?.revision);
    if (typeof version === "string")
      return inPhase(clone, "Refused", { message: version, fix: "deploy it with `tri up`" }, now);
    // A claim that no pod has used has no data.
    const claims = new Map([...boundClaims(caches, mark.source)].filter(([, { claim }]) => claim.spec.volumeName));
    const cluster = { nodes: caches.nodes.list(), hasBackups: hasBackups(settingsIn(caches)) };
    const plan = planCopy({ clone, origin: origin!, objects: version.objects, claims, now, ...cluster });
    if ("phase" in plan) return inPhase(clone, plan.phase, plan, now);
    const notes = [...plan.notes, ...versionFor(mark, version, plan.volumes).notes].slice(0, MAX_NOTES);
    return {
      ...inPhase(clone, "Restoring", "", now),
      volumes: plan.volumes,
      notes: notes.map((note) => note.slice(0, MAX_NOTE_LENGTH).toWellFormed()),
      revision: origin!.revision.revision,
      startTime: formatTime(now),
    };
  }

  async createNamespace(): Promise<void> {
    const { caches } = this.context;
    const source = caches.namespaces.get("", this.mark.source)!;
    const { policy } = podSecurityPolicy(source.metadata.labels, defaultPodSecurity(settingsIn(caches)));
    await this.create(NAMESPACES, namespaceFor(this.mark, source, policy.enforce.level));
  }

  async createClaim({ name, node }: ProjectCloneVolume): Promise<void> {
    const { claim, volume } = boundClaims(this.context.caches, this.mark.source).get(name) ?? {};
    if (!claim || !volume || (node === undefined && !isReadOnlyFolder(volume)))
      throw new TriremeError("Invalid", `volume ${name} has changed in ${this.mark.source}`);
    // The nodes have the policy long before the first pod.
    await this.isolate();
    if (node === undefined) await this.create(PERSISTENTVOLUMES, sharedFolderFor(this.mark, name, volume));
    await this.create(PERSISTENTVOLUMECLAIMS, claimFor(this.mark, claim, node));
  }

  async restore({ name, snapshot }: ProjectCloneVolume): Promise<void> {
    const { caches, client } = this.context;
    const claim = caches.claims.get(this.mark.name, name)!;
    const request: ReplaceRequest = { id: RESTORE_ID, source: "snapshot", ref: snapshot, ifEmpty: true };
    const claims = client.resource(PERSISTENTVOLUMECLAIMS, this.mark.name);
    await ignoring("Conflict", claims.patch(name, requestPatch(claim, request)));
  }

  /** Copies all that the pods need, admits them, and requests the release. */
  async release(): Promise<void> {
    const { caches, client } = this.context;
    const { clone, mark } = this;
    const entry = (await this.revisions()).findLast((one) => one.revision === clone.status?.revision);
    const version = await this.read(entry);
    if (typeof version === "string") throw new TriremeError("Invalid", version);
    await this.isolate();
    const list = async (resource: ResourceRef) =>
      (await client.resource<KubeObject>(resource, mark.source).list()).items;
    const policies = (await list(NETWORKPOLICIES)) as NetworkPolicy[];
    const live = [...policies, ...(await list(SERVICES)), ...(await list(INGRESSES))];
    const guarded = withPolicies(withRestrictions(version, live), policies);
    for (const one of guarded.others) await this.create(NETWORKPOLICIES, moved(mark, one));
    for (const one of caches.limitRanges.list(mark.source)) await this.create(LIMITRANGES, moved(mark, one));
    for (const resource of [SECRETS, CONFIGMAPS]) {
      for (const one of neededBy(guarded.version, resource.kind, await list(resource)))
        await this.create(resource, moved(mark, one));
    }
    const { imagePullSecrets } = caches.serviceAccounts.get(mark.source, "default") ?? {};
    if (imagePullSecrets !== undefined)
      await client.resource(SERVICEACCOUNTS, mark.name).patch("default", { type: "merge", body: { imagePullSecrets } });
    await this.copyImages(version);
    const own = versionFor(mark, guarded.version, clone.status?.volumes ?? []);
    const source = await writeVersion(projectStore(client, mark.name), own.version);
    const cause = `copy of ${mark.source}, revision ${clone.status?.revision}`;
    const body = { metadata: { uid: clone.status?.namespaceUID, annotations: { [COPY_RESTORING]: null } } };
    await client.resource(NAMESPACES).patch(mark.name, { type: "merge", body });
    const timeoutSeconds = clone.spec.timeoutSeconds || CLONE_TIMEOUT_SECONDS;
    // After a rollback, the data may have a schema that the revision's migrator refuses.
    const isFilled = clone.status?.volumes?.some(({ snapshot }) => snapshot !== undefined);
    const skipped = entry?.rollback && isFilled && { skipServices: entry.completedTasks ?? [] };
    await this.create(PROJECTS, projectManifest(mark.name, { source, cause, timeoutSeconds, ...skipped }));
  }

  /** Gives the users of the project the same roles in the copy, for as long as they have them. */
  async bind(): Promise<void> {
    const { caches, client } = this.context;
    const { name, source } = this.mark;
    const wanted = caches.roleBindings
      .list(source)
      .filter(({ roleRef }) => roleRef.kind === "ClusterRole" && COPIED_ROLES.includes(roleRef.name))
      .map(({ metadata, roleRef, subjects = [] }) => ({
        metadata: { name: metadata.name, labels: { [INHERITED_LABEL]: "true" } },
        roleRef,
        subjects: subjects.map((one) => (one.kind === "ServiceAccount" ? { namespace: source, ...one } : one)),
      }));
    const present = caches.roleBindings.list(name).filter(({ metadata }) => metadata.labels?.[INHERITED_LABEL]);
    const form = ({ metadata, roleRef, subjects = [] }: RoleBinding): unknown => [metadata.name, roleRef, subjects];
    const isIn = (all: readonly RoleBinding[], one: RoleBinding): boolean =>
      all.some((other) => jsonEqual(form(one), form(other)));
    for (const { metadata } of present.filter((one) => !isIn(wanted, one))) {
      const request = client
        .resource(ROLEBINDINGS, name)
        .delete(metadata.name, { preconditions: { uid: metadata.uid! } });
      await ignoring(["NotFound", "Conflict"], request);
    }
    for (const binding of wanted.filter((one) => !isIn(present, one))) await this.create(ROLEBINDINGS, binding);
  }

  private async isolate(): Promise<void> {
    const policy = isolationPolicy(this.mark);
    if (policy) await this.create(NETWORKPOLICIES, policy);
  }

  private async copyImages(version: ProjectVersion): Promise<void> {
    const { client } = this.context;
    for (const { image, digest } of imagesFor(this.mark, version, await listPushedImages(client)))
      await addPushedImage(client, image, digest);
  }

  private async revisions(): Promise<readonly ProjectRevision[]> {
    const { source } = this.mark;
    const project = await ignoring("NotFound", projectStore(this.context.client, source).projects.get(source));
    return project?.status?.revisions ?? [];
  }

  /** Returns the version of one of the project's revisions, or why it cannot be read. */
  private async read(revision: ProjectRevision | undefined): Promise<ProjectVersion | string> {
    const { source } = this.mark;
    if (revision === undefined) return `${source} has no release that has succeeded`;
    const store = projectStore(this.context.client, source);
    return decodeVersion(store, await listVersionSecrets(store), revision);
  }

  private async create<T extends KubeObject>(resource: ResourceRef, object: T): Promise<void> {
    const namespace = resource.namespaced ? this.mark.name : undefined;
    await ignoring("AlreadyExists", this.context.client.resource<T>(resource, namespace).create(object));
  }
}
