/** The decisions of a deployment from the page. They agree with `tri apply --detach`. */
import {
  type KubeObject,
  type Secret,
  apiVersionOf,
  claimsOf,
  isFailedJob,
  jsonEqual,
  podSpecOf,
  resourceForKind,
  rolloutState,
} from "@trireme/api";
import {
  type ProjectVersion,
  type Conversion,
  type Revision,
  isSameVersion,
  isVolume,
  orphansOf,
} from "@trireme/compose";
import { IMPORT_READ_ONLY, IMPORT_STATE, PORT_CONFLICT, isStopped } from "@trireme/extensions";
import { desiredOf } from "./editing.ts";
import { listed } from "./format.ts";
import { pathOf } from "./kinds.ts";

export interface Write {
  /** `replace` deletes the object and creates it again. */
  readonly verb: "create" | "update" | "replace" | "delete" | "keep";
  /** The object to send, or the one to delete. */
  readonly object: KubeObject;
  readonly current?: KubeObject | undefined;
  /** The result of the dry run, if there was one. */
  readonly desired?: KubeObject | undefined;
  readonly warnings?: readonly string[];
  /** Why the server would reject the object or its pods. */
  readonly rejection?: string | undefined;
}

/** What the cluster holds of a project. */
export interface Deployed {
  /** The objects with the label of the project. */
  readonly members: readonly KubeObject[];
  /** All claims of the namespace. */
  readonly claims: readonly KubeObject[];
  readonly stored: readonly [number, Secret][];
  readonly history: readonly Revision[];
}

export interface Plan {
  readonly conversion: Conversion;
  readonly application: ProjectVersion;
  readonly deployed: Deployed;
  /** Deletions come first. */
  readonly writes: readonly Write[];
}

export const titleOf = ({ kind, metadata }: KubeObject): string => `${kind} ${metadata.name}`;

/** Returns the API path of an object of a built-in kind. */
export function pathOfObject({ apiVersion = "", kind = "", metadata }: KubeObject): string {
  const resource = resourceForKind(apiVersion, kind)!;
  return pathOf({ apiVersion: apiVersionOf(resource), resource: resource.resource }, metadata.namespace, metadata.name);
}

const asMember = (object: KubeObject) => ({ resource: { kind: object.kind ?? "" }, object });

/** Whether an object is deleted and created again if an immutable field changes. */
export const isReplaceable = (object: KubeObject): boolean =>
  object.kind !== "Namespace" && !isVolume(asMember(object));

/** Returns the verb for an object whose dry run has succeeded. */
export function verbOf(current: KubeObject | undefined, desired: KubeObject): Write["verb"] {
  if (current === undefined) return "create";
  if (isFailedJob(current)) return "replace";
  return jsonEqual(desiredOf(current), desiredOf(desired)) ? "keep" : "update";
}

const orphansIn = ({ members }: Deployed, { objects, inactive }: Conversion) =>
  orphansOf(members.map(asMember), objects, inactive);

/** Returns the deletions of what was removed from the file. Volumes are never among them. */
export function deletionsOf(deployed: Deployed, conversion: Conversion): Write[] {
  return orphansIn(deployed, conversion)
    .filter((one) => !isVolume(one))
    .map(({ object }) => ({ verb: "delete", object, current: object }));
}

export const newNamespaceOf = ({ writes }: Plan): Write | undefined =>
  writes.find(({ verb, object }) => verb === "create" && object.kind === "Namespace");

/** Returns the reasons why a plan must not run. */
export function obstaclesOf({ writes, deployed, conversion }: Plan): string[] {
  const mounted = conversion.objects.flatMap((object) => claimsOf(podSpecOf(object)));
  const imports = deployed.claims.flatMap(({ metadata: { name, annotations = {} } }) => {
    if (!mounted.includes(name)) return [];
    if (["pending", "switching"].includes(annotations[IMPORT_STATE] ?? "")) {
      return `The import into the volume ${name} is not complete. Repeat \`tri volume import\` or \`tri apply\`.`;
    }
    // With this mark, a later apply would replace what the pods have written.
    return annotations[IMPORT_READ_ONLY] === undefined
      ? []
      : `The volume ${name} is a copy of a folder. Run \`tri apply\`.`;
  });
  const refusals = writes.flatMap(({ object, rejection, warnings = [] }) => {
    const ports = warnings.flatMap((text) => (text.startsWith(PORT_CONFLICT) ? text.slice(PORT_CONFLICT.length) : []));
    const fix = object.kind === "Ingress" ? "an Ingress needs ports 80 and 443" : "publish another port";
    return [rejection ?? [], ports.map((text) => `${text}; ${fix}`)]
      .flat()
      .map((text) => `${titleOf(object)}: ${text}`);
  });
  return [...imports, ...refusals];
}

/** Returns what the user should read before a plan runs. */
export function cautionsOf(plan: Plan): string[] {
  const { conversion, deployed, writes } = plan;
  const sentence = (start: string, objects: readonly KubeObject[], end: string): string[] =>
    objects.length === 0 ? [] : [`${start}: ${listed(objects.map(({ metadata }) => metadata.name))}. ${end}`];
  const objectsOf = (test: (write: Write) => boolean): KubeObject[] => writes.filter(test).map(({ object }) => object);
  return [
    ...conversion.warnings,
    ...conversion.access.map(({ subject, action }) => `${subject} ${action}`),
    ...writes.flatMap(({ object, rejection, warnings = [] }) =>
      warnings
        .filter((text) => !rejection && !text.startsWith(PORT_CONFLICT))
        .map((text) => `${titleOf(object)}: ${text}`),
    ),
    ...sentence(
      "No longer in the file",
      objectsOf(({ verb, object }) => verb === "delete" && podSpecOf(object) !== undefined),
      "These services are deleted before the others are updated.",
    ),
    ...sentence(
      "Unused volumes",
      orphansIn(deployed, conversion).flatMap((one) => (isVolume(one) ? one.object : [])),
      "They are kept; `tri apply --volumes` deletes them.",
    ),
    ...sentence(
      "New volumes",
      objectsOf(({ verb, object }) => verb === "create" && isVolume(asMember(object))),
      "To start them with the data of Docker's volumes, run `tri apply` on that machine instead.",
    ),
    ...sentence(
      "Stopped services",
      objectsOf(({ desired }) => desired !== undefined && isStopped(desired)),
      "They stay stopped until `tri start`.",
    ),
  ];
}

/** Whether a fresh plan writes what the user has reviewed. A namespace may have been created between the two. */
export function isSamePlan(reviewed: Plan, fresh: Plan): boolean {
  const stepsOf = ({ writes }: Plan): string[] =>
    writes.flatMap(({ verb, object }) => (object.kind === "Namespace" ? [] : `${verb} ${titleOf(object)}`));
  return (
    isSameVersion(reviewed.application, fresh.application) &&
    reviewed.deployed.stored.at(-1)?.[0] === fresh.deployed.stored.at(-1)?.[0] &&
    jsonEqual(stepsOf(reviewed), stepsOf(fresh))
  );
}

/**
 * Returns the latest revision if it has no outcome yet and its services are ready. Unless it is marked as good, a
 * failed `tri apply` would return to an older one.
 */
export function provenRevision({ history, members }: Deployed): Revision | undefined {
  const latest = history.at(-1);
  if (latest === undefined || latest.outcome !== undefined) return undefined;
  const isReady = (object: KubeObject): boolean => {
    const live = members.find((one) => titleOf(one) === titleOf(object));
    if (live === undefined || isStopped(live)) return false;
    return live.kind === "Job" ? !isFailedJob(live) : rolloutState(live.kind ?? "", live) === undefined;
  };
  return latest.application.objects.filter(podSpecOf).every(isReady) ? latest : undefined;
}
