import { hmac } from "@noble/hashes/hmac.js";
import { sha256 } from "@noble/hashes/sha2.js";
import { bytesToHex, utf8ToBytes } from "@noble/hashes/utils.js";
import {
  type Container,
  type Job,
  type KubeObject,
  type PersistentVolumeClaim,
  type PodSpec,
  RESOURCES,
  apiVersionOf,
  behaviorOf,
  decodeStrict,
  qualifiedNameProblems,
} from "@trireme/api";
import { applyDefaults, validateBuiltIn } from "@trireme/api-machinery";
import { assert, parseJson } from "@trireme/base";
import { LOOPBACK, NAME_LABEL, PART_OF_LABEL, PRIMARY_LABELS, type Standbys } from "@trireme/contracts";
import type { ConvertOptions, ImageInfo, NodeFolder, ProjectVolume, SavedFile } from "../conversion.ts";
import type { Project } from "../load/load.ts";
import type { Value } from "../value.ts";
import { type ExistingClaim, type MountPoint, existingClaims } from "./existing.ts";
import { type Note, Report } from "./report.ts";

/** A pod template under construction. */
export interface Draft {
  readonly name: string;
  readonly spec: PodSpec;
  readonly labels: Record<string, string>;
  readonly annotations: Record<string, string>;
  /** Data outside the template, such as Secrets. A change to it must trigger a rollout. */
  readonly inputs: unknown[];
  /** The anonymous volumes of a service with replicas. Only a StatefulSet gives each replica its own. */
  readonly claimTemplates: PersistentVolumeClaim[];
  /** Set if the pods are the members of a database. */
  standbys?: Standbys;
}

/** A compose service. Services with `network_mode: service:NAME` share the pod of that service. */
export interface Service {
  /** The name in the file. */
  readonly key: string;
  readonly name: string;
  readonly source: Value;
  /** Undefined if no cluster has inspected it. */
  readonly image: ImageInfo | undefined;
  readonly container: Container;
  readonly pod: Draft;
  /** The TCP ports that Ingresses route to. */
  readonly routed: number[];
  readonly note: Note;
}

export interface NfsExport {
  /** `SERVER:PATH`, which identifies it. */
  readonly address: string;
  readonly server: string;
  readonly path: string;
  readonly options: string[];
}

/** A claim under construction. */
export interface Claim {
  readonly name: string;
  /** What it holds, such as `volume:shop_data` or `folder:./data`, in each of its spellings. */
  readonly sources: readonly string[];
  /** The value in the file that defines it. */
  readonly definition: Value;
  readonly existing: ExistingClaim | undefined;
  readonly mounts: (MountPoint & { readonly isReadOnly: boolean })[];
  /** False for configuration and read-only files, which the project's folder can provide again. */
  readonly holdsData: boolean;
  /** Whether it replaces the existing claim of the same source on request. */
  readonly isRenewed?: boolean;
  readonly isReadOnly?: ProjectVolume["isReadOnly"];
  readonly origin?: ProjectVolume["origin"];
  readonly folder?: NodeFolder | undefined;
  /** Whether `folder` is the volume of another project, and known from other objects than the claim. */
  readonly isLent?: boolean | undefined;
  readonly nfs?: NfsExport | undefined;
  readonly difference?: string | undefined;
  /** Of the local files, to detect an edit. */
  readonly checksum?: string | undefined;
  readonly annotations?: Readonly<Record<string, string>>;
}

/** The kinds that a project consists of, in the order in which they are applied. Workloads follow. */
const ORDER = [
  "Namespace",
  "ServiceAccount",
  "Role",
  "RoleBinding",
  "Secret",
  "ConfigMap",
  "PersistentVolume",
  "PersistentVolumeClaim",
  "NetworkPolicy",
  "Service",
];

/** Bounds the JSON of all objects, which a large variable or file in many services multiplies. */
const MAX_CHARACTERS = 64 * 1024 * 1024;

interface Content {
  readonly annotations?: Readonly<Record<string, string>> | undefined;
  readonly [field: string]: unknown;
}

/** The state of one conversion. */
export class Context {
  readonly project: Project;
  readonly target: ConvertOptions["target"];
  readonly isSent: boolean;
  /** The range with the address of a local cluster's machine, and nothing else. */
  readonly machineRange: string;
  readonly images: ConvertOptions["images"];
  readonly storage: ConvertOptions["storage"];
  readonly classes: ConvertOptions["classes"];
  readonly renewed: readonly string[];
  readonly existing: readonly ExistingClaim[];
  /** Each checksum of data that may be secret must pass through this before it enters an object. */
  readonly conceal: (sum: string) => string;
  /** By name. */
  readonly claims = new Map<string, Claim>();
  /** By claim. */
  readonly savedFiles = new Map<string, SavedFile>();
  readonly warnings = new Set<string>();
  readonly report = new Report();
  /** By key, dependencies first. */
  readonly services = new Map<string, Service>();
  private readonly added = new Map<string, { readonly object: KubeObject; readonly source: Value }>();
  private characters = 0;

  constructor(project: Project, options: ConvertOptions) {
    const { classes, images, storage, target } = options;
    this.project = project;
    this.target = target;
    this.isSent = options.isSent ?? false;
    this.machineRange = `${options.machineAddress ?? LOOPBACK}/32`;
    this.images = images;
    this.storage = storage;
    this.renewed = options.renewed ?? [];
    this.classes = classes;
    this.conceal = checksumConcealer(options);
    this.existing = storage ? existingClaims(storage) : [];
  }

  get isPortable(): boolean {
    return this.target === "kubernetes";
  }

  /** The services that have a workload of their own. */
  get owners(): Service[] {
    return [...this.services.values()].filter(({ name, pod }) => name === pod.name);
  }

  selector({ name }: Draft): Record<string, string> {
    return { [NAME_LABEL]: name, [PART_OF_LABEL]: this.project.name };
  }

  /** Selects the pods that receive a service's connections. */
  trafficSelector(pod: Draft): Record<string, string> {
    return { ...this.selector(pod), ...(pod.standbys && PRIMARY_LABELS) };
  }

  /** Adds an object without its undefined fields. No-op if the same source has added it. Throws if it is invalid. */
  add(
    kind: string,
    name: string,
    owner: { source: Value; pod?: Draft },
    { annotations = {}, ...content }: Content,
  ): void {
    const { pod, source } = owner;
    const other = this.added.get(`${kind}/${name}`)?.source;
    if (other === source) return;
    if (other !== undefined)
      source.fail(`${other.origin.path} also needs a ${kind} named "${name}"`, "rename one of them");
    const resource = RESOURCES.find((one) => one.kind === kind);
    assert(resource !== undefined, `unknown kind ${kind}`);
    const metadata = {
      name,
      namespace: resource.namespaced ? this.project.name : undefined,
      labels: { ...(pod && this.selector(pod)), [PART_OF_LABEL]: this.project.name },
      annotations: unlessEmpty(annotations),
    };
    const json = JSON.stringify({ apiVersion: apiVersionOf(resource), kind, metadata, ...content });
    if ((this.characters += json.length) > MAX_CHARACTERS)
      source.fail("the project has more than 64 MiB of objects", "move large files to an image or a volume");
    const stored = applyDefaults(resource, decodeStrict(resource, parseJson(json)).object);
    // Add a Job's selector for validation, as the apiserver would.
    if (kind === "Job" && pod) (stored as Job).spec.selector = { matchLabels: this.selector(pod) };
    const [error] = validateBuiltIn(resource, stored, behaviorOf(resource));
    if (error !== undefined) {
      source.fail(
        `${kind} "${name}" is invalid: ${error.field}: ${error.message}`,
        "correct the key that sets this field",
      );
    }
    this.added.set(`${kind}/${name}`, { object: parseJson(json) as KubeObject, source });
  }

  has(kind: string, name: string): boolean {
    return this.added.has(`${kind}/${name}`);
  }

  objects(): KubeObject[] {
    const rank = ({ kind = "" }: KubeObject): number => (ORDER.includes(kind) ? ORDER.indexOf(kind) : ORDER.length);
    return [...this.added.values()].map(({ object }) => object).toSorted((a, b) => rank(a) - rank(b));
  }
}

export function unlessEmpty<T extends object>(value: T): T | undefined {
  return Object.values(value).some((one) => one !== undefined) ? value : undefined;
}

/** Copies `fields` to `target`, skipping undefined values and empty collections. */
export function assign<T extends object>(target: T, fields: { [K in keyof T]?: T[K] | undefined }): T {
  const isSet = (value: unknown): boolean =>
    (typeof value === "object" && value !== null ? unlessEmpty(value) : value) !== undefined;
  return Object.assign(target, Object.fromEntries(Object.entries(fields).filter(([, value]) => isSet(value))));
}

/**
 * Returns whether the service may use the node's files or namespaces, which it may unless the file forbids it. Whether
 * the caller may is up to Pod Security.
 */
export function hasHostAccess({ note, source }: Service, key: string, subject: string, at?: Value): boolean {
  if (source.given("x-trireme.host_access")?.boolean() ?? true) return true;
  note(key, "ignored", `${subject} belongs to the node, and x-trireme.host_access is false`, at);
  return false;
}

/** Returns the entries of a mapping of labels that are valid annotations, and reports the others. */
export function annotationsOf({ note, source }: Pick<Service, "note" | "source">, key: string): Record<string, string> {
  const valid = source.entries(key).filter(([name, value]) => {
    // Password hashes go into a Secret, since the role `view` can read annotations.
    if (/^(?:traefik|caddy).*(?:basic_?|digest)auth/i.test(name)) return false;
    if (qualifiedNameProblems(name).length === 0) return true;
    // These labels act through an Ingress.
    if (/^(?:traefik|caddy(?:_\d+)?)\./.test(name)) return false;
    note(key, "ignored", `${name} is not a valid name for an annotation`, value);
    return false;
  });
  return Object.fromEntries(valid.map(([name, { text }]) => [name, text]));
}

/** Formats a size as a Kubernetes quantity in canonical form. */
export function quantityOf(size: Value): string {
  const bytes = size.bytes();
  const power = [4, 3, 2, 1].find((one) => bytes > 0 && bytes % 1024 ** one === 0) ?? 0;
  return `${bytes / 1024 ** power}${["", "Ki", "Mi", "Gi", "Ti"][power]}`;
}

/**
 * Returns a function that turns the checksum of secret data into one that the role `view` may read: without the
 * project's key, it confirms no guess. A checksum that is deployed already stays, since a new one would restart the
 * service, and old ReplicaSets and the history would still have the old one.
 */
function checksumConcealer({ checksumKey, storage }: ConvertOptions): (sum: string) => string {
  if (checksumKey === undefined) return (sum) => sum;
  const deployed = new Set(JSON.stringify([storage?.workloads, storage?.claims]).match(/\b[\da-f]{8}\b/g));
  return (sum) => (deployed.has(sum) ? sum : keyedChecksum(checksumKey, sum));
}

/** Returns eight hexadecimal digits that confirm no guess of `text` without the key. */
export const keyedChecksum = (key: string, text: string): string =>
  bytesToHex(hmac(sha256, utf8ToBytes(key), utf8ToBytes(text))).slice(0, 8);
