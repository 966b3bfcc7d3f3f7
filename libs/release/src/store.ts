/**
 * A version is stored as gzipped JSON in Secrets, since it contains the project's Secrets. The project's users can write
 * these, so a reader compares the digest with the one in the Project, and checks each object.
 */
import {
  type Api,
  type KubeObject,
  MEMBER_KINDS,
  NumericMaps,
  PROJECTS,
  type Project,
  type ProjectRevision,
  type ProjectSpec,
  type ResourceApi,
  SECRETS,
  type Secret,
  apiVersionOf,
  decodeStrict,
  formatTime,
  fromBase64,
  toBase64,
} from "@trireme/api";
import { TriremeError, errorFrom, ignoring, parseJson } from "@trireme/base";
import type { ProjectVersion, SavedFile } from "@trireme/compose";
import { ADOPTED_REVISIONS } from "@trireme/contracts";
import { MAX_CRASHED } from "./lifecycle/crashes.ts";
import { MAX_REVISIONS, type Revision, commitOf, storedForm } from "./revisions.ts";
import { idOf } from "./selection.ts";
import { MAX_RECORDED_TASKS } from "./tasks.ts";
import { type Codec, WEB_CODEC } from "./web-codec.ts";

/** The Project and the Secrets of one project. */
export interface ProjectStore extends Codec {
  readonly name: string;
  readonly projects: ResourceApi<Project>;
  readonly secrets: ResourceApi<Secret>;
}

export function storeOf(api: Api, name: string): ProjectStore {
  return { ...WEB_CODEC, name, projects: api.resource(PROJECTS, name), secrets: api.resource(SECRETS, name) };
}

export type VersionSource = NonNullable<ProjectSpec["source"]>;

/** The type of the Secrets. It carries the version of the format. */
const TYPE = "trireme.dev/revision.v1";
/** The capacity of a Secret. A full one continues in `NAME.1`, `NAME.2` and so on. */
const PART_BYTES = 1024 * 1024;
/** These bound the work that one project causes in the controller. */
const MAX_JSON_BYTES = 16 * 1024 * 1024;
const MAX_OBJECTS = 1000;
/** Once parsed, a value such as `{}` takes twenty times the memory of its text. */
const MAX_VALUES = 200_000;

const partName = (secretName: string, index: number): string => (index === 0 ? secretName : `${secretName}.${index}`);

export function isPartOf({ metadata: { name } }: KubeObject, { secretName }: VersionSource): boolean {
  return name === secretName || name.startsWith(`${secretName}.`);
}

export async function listVersionSecrets(store: ProjectStore): Promise<readonly Secret[]> {
  return (await store.secrets.list({ fieldSelector: `type=${TYPE}` })).items;
}

/** Returns the Secrets of a version, which are named after its digest. Throws RequestEntityTooLarge. */
export async function encodeVersion(
  store: ProjectStore,
  version: ProjectVersion,
): Promise<{ source: VersionSource; secrets: Secret[] }> {
  const json = JSON.stringify({ application: storedForm(version) });
  if (new TextEncoder().encode(json).length > MAX_JSON_BYTES) {
    const message = `${store.name} has more than 16 MiB of configuration; move large files to an image or a volume`;
    throw new TriremeError("RequestEntityTooLarge", message);
  }
  const [hash, content] = await Promise.all([store.sha256(json), store.gzip(json)]);
  const secretName = `tri.revision.${hash.slice(0, 16)}`;
  const secrets = Array.from({ length: Math.floor(content.length / PART_BYTES) + 1 }, (_, i) => ({
    apiVersion: "v1",
    kind: "Secret",
    metadata: { name: partName(secretName, i), namespace: store.name },
    type: TYPE,
    data: { revision: toBase64(content.subarray(i * PART_BYTES, (i + 1) * PART_BYTES)) },
  }));
  return { source: { secretName, digest: `sha256:${hash}` }, secrets };
}

/** Stores a version. Idempotent. */
export async function writeVersion(store: ProjectStore, version: ProjectVersion): Promise<VersionSource> {
  const { source, secrets } = await encodeVersion(store, version);
  await writeParts(store, secrets);
  return source;
}

/** Stores the Secrets of {@link encodeVersion}. Idempotent. */
export async function writeParts(store: ProjectStore, secrets: readonly Secret[]): Promise<void> {
  for (const secret of secrets) {
    if ((await ignoring("AlreadyExists", store.secrets.create(secret))) === undefined)
      await store.secrets.update(secret);
  }
}

type Decoder = Pick<ProjectStore, "name" | "gunzip" | "sha256">;

async function inflate(store: Decoder, secrets: readonly Secret[], secretName: string) {
  const parts: Uint8Array[] = [];
  do {
    const name = partName(secretName, parts.length);
    const secret = secrets.find(({ metadata }) => metadata.name === name);
    if (secret === undefined) throw new Error(`the Secret ${name} is missing`);
    parts.push(fromBase64(secret.data?.["revision"] ?? ""));
  } while (parts.at(-1)!.length === PART_BYTES && parts.length * PART_BYTES <= MAX_JSON_BYTES);
  const json = await store.gunzip(parts, MAX_JSON_BYTES);
  if (countValues(json) > MAX_VALUES) throw new Error(`it has more than ${MAX_VALUES} values`);
  return { json, digest: `sha256:${await store.sha256(json)}` };
}

/** Estimates the number of values in a JSON text without parsing it. */
function countValues(json: string): number {
  let count = 0;
  for (let i = 0, isQuoted = false; i < json.length; i++) {
    const char = json[i];
    if (char === '"') isQuoted = !isQuoted;
    else if (char === "\\") i++;
    else if (!isQuoted && (char === "," || char === "[" || char === "{")) count++;
  }
  return count;
}

/** Returns the version that `source` names, or why it must not be used. */
export async function decodeVersion(
  store: Decoder,
  secrets: readonly Secret[],
  source: VersionSource,
): Promise<ProjectVersion | string> {
  try {
    const { json, digest } = await inflate(store, secrets, source.secretName);
    if (digest !== source.digest) return `the Secret ${source.secretName} does not match its digest`;
    return checkedVersion(store.name, (parseJson(json) as { application: ProjectVersion }).application);
  } catch (thrown) {
    return errorFrom(thrown).message;
  }
}

/** Returns a version if it is well-formed and stays inside its project, or else the reason. */
export function checkedVersion(project: string, version: ProjectVersion): ProjectVersion | string {
  try {
    const { name, objects, inactive, declared = [], savedFiles = [] } = version;
    if (name !== project) return "it belongs to another project";
    const lists: unknown[] = [inactive, declared];
    if (!lists.every((list) => Array.isArray(list) && list.every((one) => typeof one === "string")))
      return "it is malformed";
    if (!savedFiles.every(isSavedFile)) return "it is malformed";
    if (savedFiles.length > MAX_OBJECTS) return `it has more than ${MAX_OBJECTS} saved files`;
    if (objects.length > MAX_OBJECTS) return `it has more than ${MAX_OBJECTS} objects`;
    if (inactive.length + declared.length > 2 * MAX_OBJECTS) return "it names too many services";
    new NumericMaps().addAll(version);
    const twice = [...Map.groupBy(objects, idOf)].find(([, same]) => same.length > 1);
    if (twice !== undefined) return `it has ${twice[0]} twice`;
    return objects.map((object) => objectProblem(project, object)).find(Boolean) ?? version;
  } catch (thrown) {
    return `it is malformed (${errorFrom(thrown).message})`;
  }
}

const isSavedFile = ({ checksum, claim, content, mode }: SavedFile): boolean =>
  [checksum, claim, content].every((text) => typeof text === "string") && Number.isInteger(mode);

/** Throws if an object does not match the schema of its kind. */
function objectProblem(project: string, object: KubeObject): string | undefined {
  const { apiVersion, kind, metadata } = object;
  const schema = MEMBER_KINDS.find((one) => one.kind === kind && apiVersionOf(one) === apiVersion);
  const subject = `${kind} ${metadata.name}`;
  if (schema === undefined || metadata.namespace !== project || !/^[a-z\d][a-z\d.-]*$/.test(metadata.name ?? ""))
    return `${subject} is not part of ${project}`;
  decodeStrict<KubeObject>(schema, object, "Ignore");
  if (kind === "Secret" && ((object as Secret).type ?? "Opaque") !== "Opaque") return `${subject} has a special type`;
  return undefined;
}

/** Receives the Secret of a revision that cannot be read, and the reason. */
export type OnSkipped = (secretName: string, reason: string) => void;

/** Returns the entries of the history, oldest first. Those from the annotation have no author, and may be forged. */
export function historyEntries(
  project: Project | undefined,
  secrets: readonly Secret[],
  onSkipped: OnSkipped,
): readonly ProjectRevision[] {
  if (project?.status?.revisions?.length) return project.status.revisions;
  try {
    const annotated = JSON.parse(project?.metadata.annotations?.[ADOPTED_REVISIONS] ?? "[]") as ProjectRevision[];
    const entries = annotated.slice(-2 * MAX_REVISIONS).map(adoptedEntry);
    return entries.filter((entry) => secrets.some((one) => isPartOf(one, entry)));
  } catch (thrown) {
    onSkipped(ADOPTED_REVISIONS, `it is malformed (${errorFrom(thrown).message})`);
    return [];
  }
}

/** Returns the fields of an entry in a form that the status accepts. Throws if one is malformed. */
function adoptedEntry(annotated: ProjectRevision): ProjectRevision {
  const { revision, secretName, digest, time, cause, outcome, rollback, completedTasks = [], crashed = [] } = annotated;
  const { backup = "" } = annotated;
  const commit = commitOf(annotated);
  const isWellFormed =
    /^[1-9]\d{0,14}$/.test(JSON.stringify(revision)) &&
    /^\d{4}-/.test(formatTime(Date.parse(time))) &&
    [secretName, digest, cause, backup, ...Object.values(commit), ...completedTasks, ...crashed].every(
      (text) => typeof text === "string" && text.length <= 253,
    );
  if (!isWellFormed) throw new Error("a field has the wrong type");
  return {
    revision,
    secretName,
    digest,
    cause,
    time: formatTime(Date.parse(time)),
    ...commit,
    ...(backup && { backup }),
    ...(rollback === true && { rollback }),
    ...(annotated.restored === true && { restored: true }),
    ...(annotated.failedRequests === true && { failedRequests: true }),
    ...(crashed.length > 0 && { crashed: [...crashed].slice(0, MAX_CRASHED) }),
    ...(completedTasks.length > 0 && { completedTasks: [...completedTasks].slice(0, MAX_RECORDED_TASKS) }),
    ...((outcome === "good" || outcome === "failed" || outcome === "rejected") && { outcome }),
  };
}

/** What a cluster has recorded of a project. */
export interface ProjectRecord {
  readonly project: Project | undefined;
  /** Oldest first. */
  readonly revisions: readonly Revision[];
}

export async function readRecord(store: ProjectStore, onSkipped: OnSkipped): Promise<ProjectRecord> {
  // In this order, because a version is stored before the Project names it.
  const project = await ignoring("NotFound", store.projects.get(store.name));
  const secrets = await listVersionSecrets(store);
  const revisions: Revision[] = [];
  for (const entry of historyEntries(project, secrets, onSkipped)) {
    if (!secrets.some((one) => isPartOf(one, entry))) continue;
    const version = await decodeVersion(store, secrets, entry);
    if (typeof version === "string") onSkipped(entry.secretName, version);
    else revisions.push({ ...entry, version });
  }
  return { project, revisions };
}
