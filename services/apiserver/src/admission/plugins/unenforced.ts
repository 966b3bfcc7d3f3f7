import {
  type KubeObject,
  PersistentVolumeSource,
  type Resource,
  VolumeSource,
  groupResource,
  parseJsonPath,
  valueAt,
} from "@trireme/api";
import { LOCAL_PATH_PROVISIONER, NGINX_PREFIX, parseIngressOptions } from "@trireme/contracts";
import { type AdmissionPlugin, isCore } from "../plugin.ts";
import { templatePath } from "../pod-templates.ts";

const STORED = "stored, not enforced by this release";
const NO_START = "nodes do not support it, and the pod will not start";

/** A field that is accepted but not implemented. A path through a list matches every element. */
interface UnenforcedField {
  readonly path: string;
  /** Extra warning text, if setting the field has consequences beyond being ignored. */
  readonly effect: string | undefined;
  /** Whether a value triggers the warning. By default, any non-empty value does. */
  readonly applies: (value: unknown, object: KubeObject) => boolean;
}

function field(path: string, effect?: string, applies = isSet): UnenforcedField {
  return { path, effect, applies };
}

function isSet(value: unknown): boolean {
  if (typeof value !== "object" || value === null) return Boolean(value);
  return Object.keys(value).length > 0;
}

const is =
  (expected: unknown) =>
  (value: unknown): boolean =>
    value === expected;

const isNot =
  (...enforced: unknown[]) =>
  (value: unknown): boolean =>
    isSet(value) && !enforced.includes(value);

const ofContainers = (path: string, applies = isSet): UnenforcedField[] =>
  ["containers", "initContainers"].map((list) => field(`${list}.${path}`, undefined, applies));

/** Restricts a warning to the PersistentVolumes and StorageClasses of local folders. */
function ofFolders(one: UnenforcedField): UnenforcedField {
  const isFolder = (object: KubeObject): boolean =>
    valueAt(object, ["provisioner"]) === LOCAL_PATH_PROVISIONER ||
    ["hostPath", "local"].some((source) => valueAt(object, ["spec", source]) !== undefined);
  return { ...one, applies: (value, object) => isFolder(object) && one.applies(value, object) };
}

/** Volume types that nodes can mount. */
const POD_VOLUMES = new Set([
  "emptyDir",
  "hostPath",
  "configMap",
  "secret",
  "downwardAPI",
  "projected",
  "persistentVolumeClaim",
  "ephemeral",
  "csi",
  "nfs",
  "image",
]);
const PERSISTENT_VOLUMES = new Set(["hostPath", "local", "csi", "nfs"]);

/** Kinds that no component acts on. */
const KINDS: ReadonlySet<string> = new Set([
  // Only user-created objects are ignored: the `kubernetes` ServiceCIDR and Service IPAddresses are maintained.
  "servicecidrs.networking.k8s.io",
  "ipaddresses.networking.k8s.io",
  "flowschemas.flowcontrol.apiserver.k8s.io",
  "prioritylevelconfigurations.flowcontrol.apiserver.k8s.io",
  "deviceclasses.resource.k8s.io",
  "resourceclaims.resource.k8s.io",
  "resourceclaimtemplates.resource.k8s.io",
  "resourceslices.resource.k8s.io",
]);

/** Fields of pods and pod templates, relative to the pod's spec. */
const POD_FIELDS: readonly UnenforcedField[] = [
  field("os.name", "no node runs Windows, and the pod will not start", is("windows")),
  field("securityContext.windowsOptions"),
  ...ofContainers("securityContext.windowsOptions"),
  field("securityContext.seLinuxChangePolicy"),
  field("resourceClaims", "no devices are allocated"),
  field("resources", "only the requests and limits of containers apply"),
  field("containers.restartPolicy", undefined, is("Always")),
  field("volumes.emptyDir.medium", undefined, isNot("Memory")),
  ...Object.keys(VolumeSource.fields)
    .filter((source) => !POD_VOLUMES.has(source))
    .map((source) => field(`volumes.${source}`, NO_START, (value) => value !== undefined)),
];

/** Whether a list has a string that matches. */
const has =
  (pattern: RegExp) =>
  (value: unknown): boolean =>
    (value as string[]).some((item) => pattern.test(item));

const ROLE_FIELDS = [field("rules.verbs", "constrained impersonation grants nothing", has(/^impersonate(?:-on)?:/))];

const FIELDS: Readonly<Record<string, readonly UnenforcedField[]>> = {
  services: [field("spec.loadBalancerIP", "except for addresses in the setting services.load-balancer")],
  persistentvolumes: [
    ofFolders(field("spec.mountOptions")),
    field("spec.local.fsType"),
    ofFolders(field("spec.volumeMode", undefined, is("Block"))),
    field("spec.persistentVolumeReclaimPolicy", undefined, is("Recycle")),
    ...Object.keys(PersistentVolumeSource.fields)
      .filter((source) => !PERSISTENT_VOLUMES.has(source))
      .map((source) => field(`spec.${source}`, "nodes cannot mount it, and pods that use it will not start")),
  ],
  "endpointslices.discovery.k8s.io": [field("addressType", "only IPv4 endpoints receive traffic", isNot("IPv4"))],
  "ingresses.networking.k8s.io": [
    field("spec.defaultBackend.resource"),
    field("spec.rules.http.paths.backend.resource"),
  ],
  "customresourcedefinitions.apiextensions.k8s.io": [
    field(
      "spec.versions.additionalPrinterColumns.jsonPath",
      "a column with unsupported syntax is empty",
      (path) => parseJsonPath(path as string) === undefined,
    ),
  ],
  "storageclasses.storage.k8s.io": [ofFolders(field("mountOptions")), ofFolders(field("parameters"))],
  "csidrivers.storage.k8s.io": [
    field("spec.seLinuxMount"),
    field("spec.nodeAllocatableUpdatePeriodSeconds"),
    field("spec.preventPodSchedulingIfMissing"),
  ],
  "roles.rbac.authorization.k8s.io": ROLE_FIELDS,
  "clusterroles.rbac.authorization.k8s.io": ROLE_FIELDS,
  "mutatingadmissionpolicies.admissionregistration.k8s.io": [
    field("spec.matchConstraints.resourceRules.operations", "connections are not mutated", has(/^CONNECT$/)),
    field(
      "spec.matchConstraints.resourceRules.resources",
      "these subresources are not mutated",
      has(/\/(?:attach|binding|eviction|exec|portforward|proxy|scale|token)$/),
    ),
  ],
};

/** A trie of field paths, so that a check visits only the fields that are present in an object. */
interface FieldTree {
  field?: UnenforcedField;
  readonly children: Map<string, FieldTree>;
}

function treeOf(fields: readonly UnenforcedField[]): FieldTree {
  const root: FieldTree = { children: new Map() };
  for (const one of fields) {
    let at = root;
    for (const key of one.path.split(".")) {
      const next = at.children.get(key) ?? { children: new Map() };
      at.children.set(key, next);
      at = next;
    }
    at.field = one;
  }
  return root;
}

const POD_TREE = treeOf(POD_FIELDS);
const TREES: ReadonlyMap<string, FieldTree> = new Map(
  Object.entries(FIELDS).map(([name, fields]) => [name, treeOf(fields)]),
);

/**
 * Warns about kinds and fields that are stored and served but not implemented. Remove an entry from the tables above
 * once it is implemented. Fields that writes drop are marked with `gatedBy` in the schema instead.
 */
export const unenforced: AdmissionPlugin = {
  name: "Unenforced",
  appliesTo: ({ resource, subresource }) => subresource === undefined && isKnown(resource),
  validate({ resource, object }) {
    const name = groupResource(resource);
    const warnings = KINDS.has(name) ? [`${name}: ${STORED}`] : [];
    const prefix = podSpecPath(resource);
    if (prefix !== undefined) warnings.push(...warningsOf(POD_TREE, prefix, object));
    // Haproxy has no rule that counts the bytes of a body while it forwards them.
    if (resource.kind === "Ingress" && parseIngressOptions(object.metadata.annotations).options.maxBodyBytes)
      warnings.push(
        `${NGINX_PREFIX}proxy-body-size: a body without Content-Length, such as a chunked one, is not limited`,
      );
    const tree = TREES.get(name);
    return tree === undefined ? warnings : [...warnings, ...warningsOf(tree, [], object)];
  },
};

function isKnown(resource: Resource): boolean {
  const name = groupResource(resource);
  return KINDS.has(name) || TREES.has(name) || podSpecPath(resource) !== undefined;
}

function podSpecPath(resource: Resource): readonly string[] | undefined {
  if (isCore(resource, "pods")) return ["spec"];
  const template = templatePath(resource);
  return template === undefined ? undefined : [...template, "spec"];
}

function warningsOf(tree: FieldTree, prefix: readonly string[], object: KubeObject): string[] {
  return [...valuesIn(tree, valueAt(object, prefix))]
    .filter(([{ applies }, values]) => values.some((value) => applies(value, object)))
    .map(([{ path, effect }]) => `${[...prefix, path].join(".")}: ${STORED}${effect ? ` (${effect})` : ""}`);
}

/** Collects the values of the unenforced fields that are present in `value`. */
function valuesIn(
  tree: FieldTree,
  value: unknown,
  found = new Map<UnenforcedField, unknown[]>(),
): Map<UnenforcedField, unknown[]> {
  if (typeof value !== "object" || value === null) return found;
  if (Array.isArray(value)) {
    for (const item of value) valuesIn(tree, item, found);
    return found;
  }
  for (const [key, item] of Object.entries(value)) {
    const child = tree.children.get(key);
    if (child === undefined) continue;
    if (child.field !== undefined) {
      const values = found.get(child.field);
      if (values === undefined) found.set(child.field, [item]);
      else values.push(item);
    }
    if (child.children.size > 0) valuesIn(child, item, found);
  }
  return found;
}
