/** Plans and requests the release of a project. Only deferred components may import this: it is large. */
import type { KubeObject } from "@trireme/api";
import { TriremeError, ignoring } from "@trireme/base";
import { type StoredSecret, storedSecretsOf } from "@trireme/compose";
import { SECRET_LABEL } from "@trireme/contracts";
import {
  type Plan,
  type ReleaseRequest,
  applyObject,
  asApplied,
  createsNamespace,
  obstaclesSince,
  planRelease,
  readLive,
  readRecord,
  specOf,
  storeOf,
  submitRelease,
  submitRestart,
} from "@trireme/release";
import { type Kind, SECRETS, pathOf } from "../model/kinds.ts";
import { can } from "./access.ts";
import { request } from "./http.ts";
import { api } from "./operations.ts";

const METADATA_ONLY = "application/json;as=PartialObjectMetadataList;g=meta.k8s.io;v=v1";

export async function list<T>(kind: Kind<T>, namespace: string | undefined, labelSelector?: string): Promise<T[]> {
  const { items } = await request<{ items: T[] }>(pathOf(kind, namespace), { query: { labelSelector } });
  return items.map((item) => ({ ...item, apiVersion: kind.apiVersion, kind: kind.kind }));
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
  const namespace = createsNamespace(reviewed.changes) && asApplied(reviewed.conversion!.objects[0]!);
  if (namespace && !(await readLive(api, namespace))) await applyObject(api, namespace);
  const plan = await planRelease(api, await prepare());
  const obstacles = obstaclesSince(reviewed, plan);
  const outcome = namespace ? "Only the empty namespace was created." : "Nothing was changed.";
  if (obstacles.length > 0) throw new TriremeError("Conflict", [...obstacles, outcome].join("\n"));
  await submit(plan);
}

/** Requests the release of a plan, unless another one was requested since it was made. */
export async function submit(plan: Plan): Promise<void> {
  const { deployed, version } = plan;
  await submitRelease(storeOf(api, version.name), version, specOf(plan, crypto.randomUUID()), deployed.project);
}

/** Requests the restart of a service as a release. Returns false if its project cannot release one. */
export async function releaseRestart({ metadata: { name, namespace = "" } }: KubeObject): Promise<boolean> {
  const store = storeOf(api, namespace);
  const record = await ignoring(
    "Forbidden",
    readRecord(store, () => {}),
  );
  const submitted = record && (await submitRestart(store, record, [name], { id: crypto.randomUUID() }));
  return submitted?.spec.restartServices !== undefined;
}
