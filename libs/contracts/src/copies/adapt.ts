/** Changes the objects of a project so that admission accepts them in a copy, and they work there. Pure. */
import {
  type Container,
  DEVICES,
  type KubeObject,
  type PodSpec,
  ULIMITS,
  canonicalHost,
  formatUlimits,
  parseUlimits,
  podTemplateOf,
  raisesHardLimit,
} from "@trireme/api";
import type { CopyMark } from "../compose/copy-mark.ts";
import { ingressHostsOf } from "../ingress/hosts.ts";
import { NGINX_PREFIX } from "../ingress/options.ts";
import { confined, copyPodProblem, hostInCopy } from "./confine.ts";
import { standbyCountOf, withoutMembers } from "../volumes/member-workload.ts";

/** The variable with the first host name of a service. */
export const HOST_VARIABLE = "TRI_HOST";

const REDIRECTS = [`${NGINX_PREFIX}permanent-redirect`, `${NGINX_PREFIX}temporal-redirect`];

/** Returns the objects for a copy, and a sentence for each service that has lost privileges. */
export function adaptedToCopy(
  mark: CopyMark,
  originals: readonly KubeObject[],
): { objects: KubeObject[]; notes: string[] } {
  // A verification has no host names.
  const objects = structuredClone(originals.filter(({ kind }) => !(mark.verify && kind === "Ingress"))).map(
    withoutMembers,
  );
  const hosts = new Set(ingressHostsOf(objects));
  // A name without a dot may also be that of a service, and one after an @ is part of a mail address.
  const withOwnHosts = (text: string, isHost = false): string =>
    text.replaceAll(/[\p{L}\p{M}\w.@-]+/gu, (word) =>
      hosts.has(canonicalHost(word)) && (isHost || word.includes(".")) ? hostInCopy(mark, word) : word,
    );
  for (const { annotations = {} } of objects.map(({ metadata }) => metadata))
    for (const key of REDIRECTS) if (annotations[key]) annotations[key] = withOwnHosts(annotations[key]);
  const single = originals
    .filter(standbyCountOf)
    .map(({ metadata }) => `service ${metadata.name} runs without standbys`);
  const notes = objects.flatMap((object) => {
    const { metadata, spec } = podTemplateOf(object) ?? {};
    if (spec === undefined) return [];
    for (const variable of containersIn(spec).flatMap(({ env = [] }) => env))
      variable.value &&= withOwnHosts(variable.value, variable.name === HOST_VARIABLE);
    const dropped = new Set([...dropFromPod(spec), ...dropAnnotations(metadata?.annotations ?? {})]);
    return dropped.size > 0 ? `service ${object.metadata.name} runs without ${[...dropped].join(", ")}` : [];
  });
  return { objects: objects.map((one) => confined(mark, one.kind, one)), notes: [...single, ...notes] };
}

const containersIn = ({ containers, initContainers = [] }: PodSpec): Container[] => [...initContainers, ...containers];

/** Each part is tested alone with the rule of admission, so there is no second list of privileges. */
const isForbidden = (spec: Partial<PodSpec>, annotations = {}): boolean =>
  copyPodProblem({ annotations, spec: { containers: [], ...spec } }) !== undefined;
const isForbiddenIn = (container: object): boolean => isForbidden({ containers: [{ name: "", ...container }] });

/** Deletes the fields that fail a test on their own, and returns their names. */
function dropFields(object: object | undefined, fails: (field: object) => boolean): string[] {
  const keys = Object.entries(object ?? {}).flatMap(([key, value]) => (fails({ [key]: value }) ? key : []));
  for (const key of keys) Reflect.deleteProperty(object!, key);
  return keys;
}

/** Removes the items that fail a test from a list, and returns them. */
function dropItems<T>(list: T[] | undefined, fails: (item: T) => boolean): T[] {
  const { kept = [], dropped = [] } = Object.groupBy(list ?? [], (item) => (fails(item) ? "dropped" : "kept"));
  list?.splice(0, list.length, ...kept);
  return dropped;
}

function dropFromPod(spec: PodSpec): string[] {
  // Such a container prepares the node or the kernel, and would fail without its privileges.
  const helpers = dropItems(spec.initContainers, ({ securityContext }) => securityContext?.privileged === true);
  const volumes = dropItems(spec.volumes, (volume) => isForbidden({ volumes: [volume] }));
  const names = new Set(volumes.map(({ name }) => name));
  const sysctls = dropItems(spec.securityContext?.sysctls, (one) =>
    isForbidden({ securityContext: { sysctls: [one] } }),
  );
  return [
    ...helpers.map(({ name }) => `the privileged init container ${name}`),
    ...containersIn(spec).flatMap((container) => dropFromContainer(container, names)),
    ...sysctls.map(({ name }) => `the sysctl ${name}`),
    ...dropFields(spec.securityContext, (securityContext) => isForbidden({ securityContext })),
    ...dropFields(spec, isForbidden),
  ];
}

function dropFromContainer(container: Container, volumes: ReadonlySet<string>): string[] {
  const { ports = [], securityContext: security, volumeMounts } = container;
  const capabilities = dropItems(security?.capabilities?.add, (name) =>
    isForbiddenIn({ securityContext: { capabilities: { add: [name] } } }),
  );
  return [
    ...dropItems(volumeMounts, ({ name }) => volumes.has(name)).map(({ mountPath }) => `the mount ${mountPath}`),
    ...capabilities.map((name) => `the capability ${name}`),
    ...dropFields(security, (securityContext) => isForbiddenIn({ securityContext })),
    ...ports.flatMap((port) => dropFields(port, (field) => isForbiddenIn({ ports: [field] }))),
    ...dropFields(container, isForbiddenIn),
  ];
}

function dropAnnotations(annotations: Record<string, string>): string[] {
  const dropped: string[] = [];
  for (const [key, value] of Object.entries(annotations)) {
    if (key.startsWith(DEVICES)) delete annotations[key];
    if (!key.startsWith(ULIMITS)) continue;
    const limits = parseUlimits(value);
    dropped.push(...dropItems(limits, raisesHardLimit).map(({ name }) => `the ulimit ${name}`));
    annotations[key] = formatUlimits(limits);
  }
  return [...dropped, ...dropFields(annotations, (annotation) => isForbidden({}, annotation))];
}
