/** Connects the pods of a project to the Secrets that exist in its namespace. */
import { type Container, type EnvVar, type KubeObject, type PodSpec, type Secret, podSpecOf } from "@trireme/api";
import { PART_OF_LABEL, VERSION_OF, hookSteps, isMemberVariable } from "@trireme/contracts";
import { ComposeError } from "../error.ts";
import type { Project } from "../load/load.ts";
import { MARKER, type StoredSecret, markedNames, markerOf } from "../load/stored-secrets.ts";
import { dnsLabel, sortedByKey } from "../names.ts";
import { keyedChecksum } from "./context.ts";

/** Prefix of the variables through which others include a stored secret. */
export const SECRET_VARIABLE = "TRI_SECRET_";

/** A pod's use of one key of a Secret. */
interface Reference {
  readonly name: string;
  readonly key: string;
  set(name: string, key: string): void;
}

/** Replaces the markers in the objects with references. Throws if a Secret that a pod needs is missing. */
export function withStoredSecrets(project: Project, converted: readonly KubeObject[], checksumKey = ""): KubeObject[] {
  // `secrets: {x: {environment: NAME}}` has produced a Secret that contains only a marker.
  const aliases = new Map(converted.flatMap((object) => aliasOf(object)));
  const objects = structuredClone(converted.filter((object) => aliasOf(object).length === 0));
  const own = new Set(objects.filter(({ kind }) => kind === "Secret").map(({ metadata }) => metadata.name));
  const missing = new Set<string>();
  const pods = objects.flatMap((object) => podSpecOf(object) ?? []);
  for (const pod of pods) {
    for (const container of containersOf(pod)) replaceMarkers(container);
    for (const reference of referencesOf(pod)) {
      const alias = aliases.get(reference.name);
      const [name, key] = alias === undefined ? [reference.name, reference.key] : [dnsLabel(alias), alias];
      const stored = project.secrets?.find((one) => one.name === name);
      if (project.secrets && !stored && !own.has(name)) missing.add(dnsLabel(key) === name ? key : name);
      const keys = Object.keys(stored?.data ?? {}).toSorted();
      // The key in the file differs from that of the Secret if an external secret has a `name`.
      reference.set(name, keys.includes(key) || own.has(name) ? key : (keys[0] ?? key));
    }
  }
  if (missing.size > 0) {
    const commands = [...missing].map((name) => `tri secret set ${name} -p ${project.name}`).join("\n");
    const place = project.root.get("secrets")?.origin.keyPlace;
    throw new ComposeError("reference", place, `the cluster has no secret ${[...missing].join(", ")}`, commands);
  }
  checkNoMarkers(project, objects);
  const stored = (project.secrets ?? []).filter(({ name }) => !own.has(name));
  return withSecretVersions(objects, stored, checksumKey);
}

/**
 * Points the pods that refer to one of `secrets` to an immutable copy of its present values, which becomes part of the
 * objects. A revision thus keeps its values, whatever is stored later. Changes the pods in place.
 */
export function withSecretVersions(
  objects: readonly KubeObject[],
  secrets: readonly StoredSecret[],
  checksumKey: string,
): KubeObject[] {
  const added = new Map<string, Secret>();
  for (const workload of objects.filter(podSpecOf)) {
    const { namespace = "" } = workload.metadata;
    for (const reference of referencesOf(podSpecOf(workload)!)) {
      const { data } = secrets.find(({ name }) => name === reference.name) ?? {};
      if (data === undefined) continue;
      const name = `${reference.name}-${keyedChecksum(checksumKey, JSON.stringify(sortedByKey(Object.entries(data))))}`;
      const marks = { labels: { [PART_OF_LABEL]: namespace }, annotations: { [VERSION_OF]: reference.name } };
      const metadata = { name, namespace, ...marks };
      added.set(name, { apiVersion: "v1", kind: "Secret", metadata, immutable: true, data: { ...data } });
      reference.set(name, reference.key);
    }
  }
  for (const { kind, metadata } of objects) if (kind === "Secret") added.delete(metadata.name);
  // Objects are applied in order, and the Namespace is the first.
  return objects.toSpliced(objects[0]?.kind === "Namespace" ? 1 : 0, 0, ...added.values());
}

function aliasOf({ kind, metadata, data = {} }: Secret): [string, string][] {
  const [text = "", ...others] = kind === "Secret" ? Object.values(data).map(decode) : [];
  const [name] = markedNames(text);
  return name !== undefined && text === markerOf(name) && others.length === 0 ? [[metadata.name, name]] : [];
}

function decode(base64: string): string {
  return new TextDecoder().decode(Uint8Array.from(atob(base64), (char) => char.charCodeAt(0)));
}

const containersOf = ({ initContainers = [], containers }: PodSpec): Container[] => [...initContainers, ...containers];

export function replaceMarkers(container: Container): void {
  const used = new Set<string>();
  const variableOf = (name: string): string => {
    used.add(name);
    return SECRET_VARIABLE + name;
  };
  // The node expands `$(NAME)`. A `$` before it must be escaped.
  const expandable = (text: string): string =>
    text.replaceAll("$\uE000", "$$$$\uE000").replaceAll(MARKER, (_, name: string) => `$(${variableOf(name)})`);
  const env = (container.env ?? []).map((one): EnvVar => {
    const [name] = markedNames(one.value ?? "");
    if (name === undefined) return one;
    return one.value === markerOf(name)
      ? secretVariable(one.name, name)
      : { ...one, value: expandable(one.value ?? "") };
  });
  if (container.command) container.command = container.command.map(expandable);
  if (container.args) container.args = container.args.map(expandable);
  const { startupProbe, readinessProbe, livenessProbe, lifecycle } = container;
  for (const handler of [startupProbe, readinessProbe, livenessProbe, lifecycle?.postStart, lifecycle?.preStop]) {
    const words = handler?.exec?.command ?? [];
    if (handler === undefined || markedNames(words.join()).length === 0) continue;
    // The node does not expand these commands, so a shell does.
    const expanded = (line: string): string => line.replaceAll(MARKER, (_, name: string) => `'"$${variableOf(name)}"'`);
    const line = words.map((word) => `'${word.replaceAll("'", "'\\''")}'`).join(" ");
    handler.exec = { command: hookSteps(words) ? words.map(expanded) : ["/bin/sh", "-c", `exec ${expanded(line)}`] };
  }
  // A variable can refer only to earlier ones.
  const all = [...[...used].map((name) => secretVariable(SECRET_VARIABLE + name, name)), ...env];
  if (all.length > 0) container.env = all;
}

function secretVariable(name: string, key: string): EnvVar {
  return { name, valueFrom: { secretKeyRef: { name: dnsLabel(key), key } } };
}

/** Omits the password of the members of a database, which a controller provides. */
export function referencesOf(spec: PodSpec): Reference[] {
  const variables = containersOf(spec)
    .flatMap(({ env = [] }) => env.filter((one) => !isMemberVariable(one)))
    .flatMap(({ valueFrom }) => valueFrom?.secretKeyRef ?? [])
    .map((ref): Reference => ({
      name: ref.name ?? "",
      key: ref.key,
      set: (name, key) => Object.assign(ref, { name, key }),
    }));
  const files = (spec.volumes ?? [])
    .flatMap(({ secret, projected }) => [secret, ...(projected?.sources ?? []).map((one) => one.secret)])
    .flatMap((source) => {
      const field = source !== undefined && "secretName" in source ? "secretName" : "name";
      return (source?.items ?? []).map((item): Reference => ({
        name: Reflect.get(source!, field) as string,
        key: item.key,
        set(name, key) {
          Reflect.set(source!, field, name);
          item.key = key;
        },
      }));
    });
  return [...variables, ...files];
}

/** Throws if a marker has reached an object by a path that loading does not check. */
function checkNoMarkers(project: Project, objects: readonly KubeObject[]): void {
  for (const object of objects) {
    const values = object.kind === "Secret" ? Object.values((object as Secret).data ?? {}).map(decode) : [];
    const [name] = markedNames(JSON.stringify([object, values]));
    if (name === undefined) continue;
    project.root.fail(
      `${name} is a secret in the cluster, but ${object.kind} ${object.metadata.name} would have to contain its value`,
      `set ${name} in the environment of this command`,
      "variable",
    );
  }
}
