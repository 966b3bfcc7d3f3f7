/** Plans and requests the release of a project. Only deferred components may import this: it is large. */
import {
  type KubeObject,
  MEMBER_KINDS,
  apiVersionOf,
  jsonEqual,
  parseWarnings,
  podTemplateOf,
  resourceForKind,
} from "@trireme/api";
import { TriremeError, errorFrom, ignoring, reasonOf } from "@trireme/base";
import { type StoredSecret, memberSelector, storedSecretsOf } from "@trireme/compose";
import { COMPOSE_MANAGER, SECRET_LABEL } from "@trireme/extensions";
import {
  type Deployed,
  type Plan,
  type ProjectStore,
  type ReleaseRequest,
  WEB_CODEC,
  type Write,
  obstaclesSince,
  planOf,
  readRecord,
  recordedChanges,
  runsAgain,
  selectedObjects,
  submitRelease,
} from "@trireme/release";
import { desiredOf } from "../model/editing.ts";
import { CLAIMS, type Kind, PODS, PROJECTS, SECRETS, pathOf } from "../model/kinds.ts";
import { can } from "./access.ts";
import { patch, request } from "./http.ts";

const UNUSED_NAME = "tri-dry-run";
const METADATA_ONLY = "application/json;as=PartialObjectMetadataList;g=meta.k8s.io;v=v1";

function storeOf(name: string): ProjectStore {
  return {
    name,
    ...WEB_CODEC,
    projects: {
      get: () => request(pathOf(PROJECTS, name, name)),
      create: (body) => request(pathOf(PROJECTS, name), { method: "POST", body }),
      patch: (_, { body }) => patch(pathOf(PROJECTS, name, name), body),
    },
    secrets: {
      list: (query) => request(pathOf(SECRETS, name), { query }),
      create: (body) => request(pathOf(SECRETS, name), { method: "POST", body }),
      update: (body) => request(pathOf(SECRETS, name, body.metadata.name), { method: "PUT", body }),
    },
  };
}

export async function list<T>(kind: Kind<T>, namespace: string | undefined, labelSelector?: string): Promise<T[]> {
  const { items } = await request<{ items: T[] }>(pathOf(kind, namespace), { query: { labelSelector } });
  return items.map((item) => ({ ...item, apiVersion: kind.apiVersion, kind: kind.kind }));
}

export async function readDeployed(name: string): Promise<Deployed> {
  const warnings: string[] = [];
  const [record, claims, ...members] = await Promise.all([
    readRecord(storeOf(name), (secret, reason) => warnings.push(`The revision in ${secret} is skipped: ${reason}.`)),
    list(CLAIMS, name),
    ...MEMBER_KINDS.map((one) =>
      list<KubeObject>({ ...one, apiVersion: apiVersionOf(one) }, name, memberSelector(name)),
    ),
  ]);
  return { ...record, claims, members: members.flat(), warnings };
}

export async function readSecrets(namespace: string): Promise<StoredSecret[]> {
  if (!(await can({ verb: "list", kind: SECRETS, namespace }))) {
    throw new TriremeError(
      "Forbidden",
      `You have no permission to deploy ${namespace}. Enter the name of your project, or ask an administrator for the role edit.`,
    );
  }
  const [all, managed] = await Promise.all([
    request<{ items: KubeObject[] }>(pathOf(SECRETS, namespace), { accept: METADATA_ONLY }),
    list(SECRETS, namespace, SECRET_LABEL),
  ]);
  return storedSecretsOf(all.items, managed);
}

/** Requests a reviewed release, if `prepare` still leads to the same plan. The controller does all the rest. */
export async function release(reviewed: Plan, prepare: () => Promise<ReleaseRequest>): Promise<void> {
  const namespace = reviewed.writes.find(({ object }) => object.kind === "Namespace")?.object;
  if (namespace && !(await readLive(namespace))) await apply(namespace);
  const plan = await planRelease(await prepare(), { checksPods: false });
  const obstacles = obstaclesSince(reviewed, plan);
  const outcome = namespace ? "Only the empty namespace was created." : "Nothing was changed.";
  if (obstacles.length > 0) throw new TriremeError("Conflict", [...obstacles, outcome].join("\n"));
  await submit(plan);
}

/** Requests the release of a plan, unless another one was requested since it was made. */
export async function submit(plan: Plan): Promise<void> {
  const spec = {
    ...plan.spec,
    changes: recordedChanges(plan.differences),
    origins: plan.deployed.project?.spec.origins ?? [],
    requestID: `tri-${crypto.randomUUID()}`,
  };
  await submitRelease(storeOf(plan.version.name), plan.version, spec, plan.deployed.project);
}

/** Changes no object. In a missing namespace, the server cannot dry-run the other objects. */
export async function planRelease(wanted: ReleaseRequest, { checksPods = true } = {}): Promise<Plan> {
  const objects = wanted.conversion?.objects ?? selectedObjects(wanted.version.objects, wanted.spec.skipServices ?? []);
  const writes: Write[] = [];
  for (const object of objects) {
    if (writes[0]?.object.kind === "Namespace") {
      writes.push({ verb: "create", object });
      continue;
    }
    const current = await readLive(object);
    if (current && object.kind === "Namespace") continue;
    const write = await planWrite(object, current, objects);
    const isChecked = checksPods && write.verb !== "keep" && !write.rejection;
    writes.push(isChecked ? { ...write, rejection: await podRejection(object) } : write);
  }
  return planOf(wanted, writes);
}

const pathTo = ({ apiVersion = "", kind = "", metadata }: KubeObject): string =>
  pathOf({ ...resourceForKind(apiVersion, kind)!, apiVersion }, metadata.namespace, metadata.name);

const readLive = (object: KubeObject) => ignoring("NotFound", request<KubeObject>(pathTo(object)));

async function apply(object: KubeObject, dryRun?: "All") {
  let warnings: string[] = [];
  const desired = await request<KubeObject>(pathTo(object), {
    method: "PATCH",
    body: object,
    contentType: "application/apply-patch+yaml",
    query: { fieldManager: COMPOSE_MANAGER, force: true, fieldValidation: "Strict", dryRun },
    onWarnings: (headers) => (warnings = parseWarnings(headers)),
  });
  return { desired, warnings };
}

async function planWrite(object: KubeObject, current: Write["current"], all: readonly KubeObject[]): Promise<Write> {
  const write: Write = { verb: current ? "update" : "create", object, current };
  try {
    const result = { ...write, ...(await apply(object, "All")) };
    if (current && runsAgain(current, all)) return { ...result, verb: "replace" };
    return current && jsonEqual(desiredOf(current), desiredOf(result.desired)) ? { ...result, verb: "keep" } : result;
  } catch (thrown) {
    const { code, message } = errorFrom(thrown);
    if (!["Invalid", "Forbidden", "BadRequest"].includes(code)) throw thrown;
    if (current && object.kind !== CLAIMS.kind && code === "Invalid") {
      // If the object is valid under a new name, the update was rejected because of an immutable field.
      const renamed = { ...object, metadata: { ...object.metadata, name: UNUSED_NAME } };
      if (await ignoring(["Invalid", "Forbidden"], apply(renamed, "All"))) return { ...write, verb: "replace" };
    }
    return { ...write, rejection: message };
  }
}

/** The API accepts a workload whose pods Pod Security rejects, and it then has no pods. */
async function podRejection(object: KubeObject): Promise<string | undefined> {
  const { metadata, spec } = podTemplateOf(object) ?? {};
  if (spec === undefined) return undefined;
  const body = { metadata: { name: UNUSED_NAME, annotations: metadata?.annotations }, spec };
  try {
    await request(pathOf(PODS, object.metadata.namespace), { method: "POST", query: { dryRun: "All" }, body });
    return undefined;
  } catch (thrown) {
    const { code, details } = errorFrom(thrown);
    // Other rejections, such as that of a full quota, may end when the old pods do.
    if (!["Forbidden", "Invalid", "AlreadyExists", "NotFound"].includes(code)) throw thrown;
    return reasonOf(thrown) === "ViolatesPodSecurity" ? details.causes![0]!.message : undefined;
  }
}
