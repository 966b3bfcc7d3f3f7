/** Plans the release of a compose file with the functions of `tri up`. Runs in a child process. */
import { randomUUID } from "node:crypto";
import { type Api, type KubeObject, SECRETS, type Secret } from "@trireme/api";
import { type Conversion, convert, isApplied, loadSent, locatorOf, remarksOf, storedSecretsOf } from "@trireme/compose";
import { SECRET_LABEL } from "@trireme/contracts";
import {
  type Plan,
  changesNothing,
  differencesOf,
  findPortConflicts,
  idOf,
  importObstacles,
  isRepeated,
  keptServices,
  knownPins,
  missingBackups,
  pinImages,
  planRelease,
  prepareRequest,
  readDestination,
  specOf,
  storeOf,
} from "@trireme/release";
import type { Compose } from "@trireme/proto/trireme/api/v1/deploy";
import { type Problem, Wording, bounded, located, refuse } from "./wording.ts";
import { type Reads, apiOver } from "./reads.ts";
import {
  type Members,
  type PlannedRequest,
  encodeChecked,
  linesOf,
  planMembers,
  planRemoval,
  planRollback,
} from "./requests.ts";

interface Scope {
  readonly namespace: string;
  /** A dry run pins no image, and must not be submitted. */
  readonly dryRun: boolean;
}

type ComposeJob = Scope & { readonly compose: Compose };

export type PlanJob =
  | ComposeJob
  | (Scope & Members)
  | (Scope & { readonly rollbackTo: number })
  | (Scope & { readonly removal: { readonly deleteVolumes: boolean } });

export type Job = PlanJob | { readonly nameOf: Compose };

export interface Planned extends PlannedRequest {
  /** What a compose file needs before its release. */
  readonly storage?: Awaited<ReturnType<typeof planCompose>>["storage"];
}

/** Returns the lines for the caller, and the objects that request the release. Throws if it must not be requested. */
export async function planJob(reads: Reads, job: PlanJob): Promise<Planned> {
  const wording = new Wording("compose" in job ? job.compose : { file: "" });
  try {
    const { changes, warnings, ...release } = await planned(reads, job);
    return { ...release, changes: bounded(changes), warnings: wording.lines(warnings) };
  } catch (thrown) {
    throw wording.error(thrown);
  }
}

function planned(reads: Reads, job: PlanJob): Promise<Planned> {
  const api = apiOver(reads);
  if ("compose" in job) return planCompose(api, reads, job);
  if ("members" in job) return planMembers(api, job.namespace, job);
  if ("rollbackTo" in job) return planRollback(api, reads, job);
  return planRemoval(api, job.namespace, job.removal.deleteVolumes);
}

async function planCompose(api: Api, reads: Reads, job: ComposeJob) {
  const { plan, warnings } = await planOfFiles(api, reads, job);
  refuse(await problemsOf(api, plan));
  const { conversion, version } = plan;
  const { source, secrets } = await encodeChecked(api, version);
  if (conversion!.volumes.length > 0) warnings.push(...(await missingBackups(api, Date.now(), [job.namespace])));
  // The server needs no file's content other than in `secrets`.
  const withoutFiles = (objects: readonly KubeObject[]): KubeObject[] =>
    objects.filter(({ kind }) => kind !== "ConfigMap" && kind !== "Secret");
  return {
    changes: linesOf(plan, differencesOf(plan)),
    warnings: [...warnings, ...plan.cautions],
    spec: { ...specOf(plan, randomUUID()), source },
    secrets,
    storage: {
      created: withoutFiles(plan.changes.flatMap(({ object, result }) => (result === "created" ? object : []))),
      version: { name: version.name, objects: withoutFiles(version.objects) },
      conversion: { name: version.name, objects: withoutFiles(conversion!.objects), volumes: conversion!.volumes },
    },
  };
}

async function planOfFiles(api: Api, reads: Reads, { compose, dryRun, namespace }: ComposeJob) {
  const { items: all } = await api.resource<Secret>(SECRETS, namespace).list();
  const managed = all.filter(({ metadata }) => metadata.labels?.[SECRET_LABEL] !== undefined);
  const { project, unreadFiles } = loadSent(compose, namespace, storedSecretsOf(all, managed));
  const convertWith = (known = {}): Conversion => convert(project, { ...known, target: "trireme", isSent: true });
  const draft = convertWith();
  const destination = await readDestination(api, storeOf(api, namespace));
  const { deployed } = destination;
  const warnings: string[] = [];
  const { request, whole } = await prepareRequest(api, destination, {
    draft,
    convert: convertWith,
    async resolveImages({ images }) {
      const [known, list] = await Promise.all([knownPins(api, namespace, deployed.revisions), reads.listImages()]);
      const found = await pinImages(images, { known, list, inspect: (one) => reads.inspect(one), isPlan: dryRun });
      refuse(found.problems.map((one) => (one.id === "not-ready" ? { ...one, code: "ServiceUnavailable" } : one)));
      warnings.push(...found.warnings);
      return found.pins;
    },
    spec: { cause: "apply", skipServices: keptServices(deployed, draft) },
    newKey: randomUUID(),
    note: (text) => warnings.push(text),
  });
  const isNew = request.version.report !== deployed.revisions.at(-1)?.version.report;
  for (const { outcome, place, text } of remarksOf(whole))
    if (isNew || outcome === "ignored") warnings.push(located(place, `${outcome}: ${text}`));
  const unread = unreadFiles();
  if (unread.length > 0) warnings.push(`the compose file does not use these files: ${unread.join(", ")}`);
  // The server has accepted the objects of a repeated request before, so only those that differ need a dry run.
  return { plan: await planRelease(api, request, isRepeated(request) ? isApplied : undefined), warnings };
}

async function problemsOf(api: Api, plan: Plan): Promise<Problem[]> {
  const { changes, conversion, deployed } = plan;
  const placeOf = (object: KubeObject | undefined, field = "") => object && locatorOf(conversion!, object)?.(field);
  const conflicts = changesNothing(plan) ? [] : await findPortConflicts(api, changes, { isCompose: true });
  return [
    ...changes.flatMap(({ object, rejection }): Problem[] => {
      if (rejection === undefined) return [];
      const { code, details, message } = rejection;
      const place = placeOf(object, details.causes?.[0]?.field);
      return [{ id: code, code, message: `${idOf(object)}: ${message}`, place }];
    }),
    ...plan.problems.map(({ kind, name, field, ...problem }): Problem => {
      const { object } = changes.find((one) => idOf(one.object) === `${kind}/${name}`) ?? {};
      return {
        ...problem,
        place: placeOf(object, field),
        ...(problem.id === "policy-denied" && { code: "Forbidden" }),
      };
    }),
    ...importObstacles(
      deployed,
      changes.filter(({ result }) => result !== "deleted"),
    ).map((message) => ({ id: "data-at-risk", message })),
    ...conflicts.map(({ object, message, fix }) => ({
      id: "port-in-use",
      message,
      fix,
      place: placeOf(object, "ports"),
    })),
  ];
}
