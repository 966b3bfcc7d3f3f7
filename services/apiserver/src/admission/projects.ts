import {
  COMMIT_FIELDS,
  PROJECTBACKUPS,
  PROJECTCLONES,
  PROJECTRESTORES,
  PROJECTS,
  PROVEN,
  type Pod,
  type Project,
  type ProjectSpec,
  type ProjectStatus,
  type Resource,
  controllerOf,
  groupResource,
  isConditionTrue,
} from "@trireme/api";
import { SERVES_GATE } from "@trireme/contracts";
import { ownerOf } from "@trireme/release";
import type { Authorizer } from "../auth/authorizer.ts";
import { PROJECT_RULES } from "../auth/project-user.ts";
import { describeRules, uncovered } from "../auth/rbac/cover.ts";
import { deepEqual } from "../registry/equality.ts";
import { forbidden } from "../registry/errors.ts";
import { type AdmissionPlugin, isCreateOf } from "./plugin.ts";

const isProject = (resource: Resource): boolean => groupResource(resource) === groupResource(PROJECTS);

const REQUEST_FIELDS = [
  "requestID",
  "cause",
  "changes",
  "suspend",
  "skipServices",
  "removeOrphans",
  "deleteVolumes",
  ...COMMIT_FIELDS,
  "restartServices",
  "readOnlyFolders",
  "workingSites",
  "remove",
  "skipBackup",
  "restore",
  "rollbackTo",
] as const;

/** The command line and the web interface replace the whole spec, with a new id of this form. */
const isOfTri = (spec: ProjectSpec | undefined): boolean => spec?.requestID?.startsWith("tri-") ?? false;

/**
 * Drops the options of an earlier request from a spec with a new version or a removal. A patch, as by `kubectl apply`, would otherwise
 * inherit the `--volumes` or the `down` of the last `tri` command.
 */
function withoutLeftovers(spec: ProjectSpec, before: ProjectSpec | undefined): ProjectSpec {
  const isInherited = (key: keyof ProjectSpec): boolean => deepEqual(spec[key], before?.[key]);
  const isPatch = isOfTri(before) && (isInherited("requestID") || !isOfTri(spec));
  if (!isPatch || (["source", "objects", "remove"] as const).every(isInherited)) return spec;
  const kept = { ...spec };
  for (const key of [...REQUEST_FIELDS, "source", "objects"] as const) if (isInherited(key)) delete kept[key];
  return {
    ...kept,
    ...(kept.remove && { suspend: true }),
    ...(isInherited("onFailure") && { onFailure: "RollBack" }),
    ...(isInherited("timeoutSeconds") && { timeoutSeconds: 300 }),
  };
}

/** Records the author of a Project's spec, who must hold all permissions with which the controller releases it. */
export function projectAuthor(authorizer: Authorizer): AdmissionPlugin {
  return {
    name: "ProjectAuthor",
    appliesTo: ({ resource, subresource }) => isProject(resource) && subresource === undefined,
    mutate({ object, old, user }) {
      const { spec } = object as Project;
      const before = (old as Project | undefined)?.spec;
      const isUnchanged = deepEqual({ ...spec, author: before?.author }, before);
      if (isUnchanged) return { ...object, spec: before };
      const next = { ...withoutLeftovers(spec, before), author: user.name };
      // Each new spec is a release, and only the one that has requested a restore may replace the data.
      if (deepEqual(next.restore, before?.restore)) delete next.restore;
      return { ...object, spec: next };
    },
    validate({ object: { metadata }, old, resource, user }) {
      if (old !== undefined && metadata.generation === old.metadata.generation) return [];
      const missing = uncovered(authorizer.rulesOf(user, metadata.namespace!).rules, PROJECT_RULES);
      if (missing.length === 0) return [];
      const reason = `a release uses permissions that user "${user.name}" does not hold; grant the role "edit", or:`;
      throw forbidden(resource, metadata.name, [reason, ...describeRules(missing)].join("\n"));
    },
  };
}

const TRUSTED_STATUS = [PROJECTS, PROJECTBACKUPS, PROJECTCLONES, PROJECTRESTORES];

/** Components trust the status of these kinds, so no permission within its namespace suffices to write it. */
export function projectStatus(authorizer: Authorizer): AdmissionPlugin {
  return {
    name: "ProjectStatus",
    appliesTo: ({ resource, subresource }) =>
      subresource === "status" && TRUSTED_STATUS.some((one) => groupResource(one) === groupResource(resource)),
    validate({ object, resource, subresource, user }) {
      const everywhere = { verb: "update", group: resource.group, resource: resource.resource, subresource };
      if (authorizer.authorize(user, everywhere).allowed) return [];
      throw forbidden(resource, object.metadata.name, "only its controller writes the status");
    },
  };
}

/** The controller keeps 210 finished backups, and fewer restores. */
const MAX_REQUESTS = 250;

/** Bounds the backups and the restores of a namespace. Each step of their shared controllers reads all of them. */
export const projectRequests: AdmissionPlugin = {
  name: "ProjectRequests",
  appliesTo: ({ resource, old }) =>
    old === undefined &&
    [PROJECTBACKUPS, PROJECTRESTORES].some((one) => groupResource(one) === groupResource(resource)),
  validate({ cluster, object: { metadata }, resource }) {
    if ([...cluster.list(resource, metadata.namespace)].length < MAX_REQUESTS) return [];
    throw forbidden(resource, metadata.name, `${metadata.namespace} has ${MAX_REQUESTS} ${resource.kind}s`);
  },
};

/** Marks the new pods of a release with {@link SERVES_GATE} and {@link PROVEN}. In a template they would restart pods. */
export const servesGate: AdmissionPlugin = {
  name: "ServesGate",
  appliesTo: isCreateOf("pods"),
  mutate({ cluster, object }) {
    const pod = object as Pod;
    const { namespace = "" } = pod.metadata;
    const owner = controllerOf(pod);
    if (owner === undefined || owner.kind === "Job") return pod;
    const project = cluster.peek(PROJECTS as Resource, namespace, namespace) as Project | undefined;
    if (project?.status === undefined || project.spec.suspend) return pod;
    const { status } = project;
    const gated = status.gatedServices?.includes(ownerOf(pod) ?? "") ? withGate(pod) : pod;
    if (!repeatsGoodRevision(status)) return gated;
    return { ...gated, metadata: { ...pod.metadata, annotations: { ...pod.metadata.annotations, [PROVEN]: "true" } } };
  },
};

function withGate(pod: Pod): Pod {
  const others = (pod.spec.readinessGates ?? []).filter(({ conditionType }) => conditionType !== SERVES_GATE);
  return { ...pod, spec: { ...pod.spec, readinessGates: [...others, { conditionType: SERVES_GATE }] } };
}

function repeatsGoodRevision(status: ProjectStatus): boolean {
  const { revisions = [] } = status;
  const wasGood = revisions.some(
    ({ outcome, revision }) => outcome === "good" && revision === revisions.at(-1)!.revision,
  );
  return wasGood && !isConditionTrue(status, "Finished");
}
