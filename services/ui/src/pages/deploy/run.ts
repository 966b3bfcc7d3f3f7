/** Runs a plan in the order of `tri apply --detach`. */
import { type KubeObject, podSpecOf } from "@trireme/api";
import { TriremeError, errorFrom, ignoring } from "@trireme/base";
import { PULLED } from "@trireme/compose";
import { request } from "../../api/http.ts";
import { type Plan, isSamePlan, newNamespaceOf, obstaclesOf, pathOfObject, titleOf } from "../../model/deploy-plan.ts";
import { ACCOUNTS, CONFIGMAPS, pathOf } from "../../model/kinds.ts";
import type { Pasted } from "../../model/pasted-project.ts";
import { planProject } from "./plan.ts";
import { type Report, applyObject, readLive } from "./requests.ts";
import { recordRevision } from "./revisions.ts";

const WAIT_MS = 300_000;
const POLL_MS = 500;

/** Plans again, and writes if the result is the reviewed one. Does not wait for the services. */
export async function deployProject(pasted: Pasted, reviewed: Plan, report: Report): Promise<void> {
  const { name } = reviewed.application;
  const namespace = newNamespaceOf(reviewed)?.object;
  if (namespace !== undefined && (await readLive(namespace)) === undefined) {
    report(`Creating ${titleOf(namespace)}`);
    await applyObject(namespace);
    // Without it, the dry run of a pod fails before Pod Security checks it.
    const account = pathOf(ACCOUNTS, name, "default");
    await waitUntil(`${name} has no service account yet`, () => ignoring("NotFound", request(account)));
  }
  const plan = await planProject(pasted, { pins: true, report });
  const obstacles = obstaclesOf(plan);
  if (obstacles.length === 0 && !isSamePlan(reviewed, plan))
    obstacles.push("The project has changed since this plan. Show the plan again.");
  if (obstacles.length > 0) {
    const outcome = namespace ? "Only the empty namespace was created." : "Nothing was changed.";
    throw new TriremeError("Conflict", [...obstacles, outcome].join("\n"));
  }
  // The revision is stored first, so that an interrupted deployment can be rolled back.
  await recordRevision(plan);
  try {
    await write(plan, report);
  } catch (cause) {
    const outcome = `The deployment is incomplete. Show the plan again to continue, or run \`tri rollback ${name}\`.`;
    throw new TriremeError(errorFrom(cause).code, `${errorFrom(cause).message}\n${outcome}`, { cause });
  }
}

async function write({ application, writes }: Plan, report: Report): Promise<void> {
  await ignoring("NotFound", request(pathOf(CONFIGMAPS, application.name, PULLED), { method: "DELETE" }));
  // Deletions come first: a renamed database must stop before its successor opens the same volume.
  const leaving = writes.flatMap(({ verb, current }) => (verb === "delete" || verb === "replace" ? current! : []));
  if (leaving.length > 0) report(`Deleting ${leaving.map(titleOf).join(", ")}`);
  await Promise.all(leaving.map(remove));
  for (const { verb, object } of writes) {
    if (verb === "delete" || object.kind === "Namespace") continue;
    report(`Applying ${titleOf(object)}`);
    await applyObject(object);
  }
}

/** Deletes an object, and waits until it and its pods are gone. */
async function remove(object: KubeObject): Promise<void> {
  const { uid } = object.metadata;
  const body = { preconditions: { uid }, propagationPolicy: podSpecOf(object) ? "Foreground" : "Background" };
  await ignoring("NotFound", request(pathOfObject(object), { method: "DELETE", body }));
  await waitUntil(
    `${titleOf(object)} is still terminating`,
    async () => (await readLive(object))?.metadata.uid !== uid,
  );
}

async function waitUntil(failure: string, isDone: () => Promise<unknown>): Promise<void> {
  const deadline = performance.now() + WAIT_MS;
  while (!(await isDone())) {
    if (performance.now() > deadline) throw new TriremeError("Timeout", failure);
    await new Promise((resolve) => setTimeout(resolve, POLL_MS));
  }
}
