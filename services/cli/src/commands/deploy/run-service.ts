/** Prepares `tri run` for a service as the compose file has it now. The deployed version of the service is not changed. */
import { randomUUID } from "node:crypto";
import {
  type KubeObject,
  PODS,
  type Pod,
  SECRETS,
  type Secret,
  controllerOf,
  isPodTerminal,
  podSpecOf,
  podTemplateOf,
} from "@trireme/api";
import { parseJson } from "@trireme/base";
import { leftOutServices, networkOwner, serviceName } from "@trireme/compose";
import { NAME_LABEL, VOLUME_ANNOTATIONS, isStopped } from "@trireme/contracts";
import { DEFAULT_TIMEOUT_MS, listMembers, restartEnded } from "@trireme/release";
import type { Access } from "../../shared/access/access.ts";
import {
  checkLeftOut,
  currentProject,
  readProject,
  requireProjectFiles,
  selectServices,
  withCliErrors,
} from "../../shared/compose/read.ts";
import { cliError } from "../../shared/errors/problem.ts";
import { type Change, applyChanges } from "../../kubectl/manifests/apply.ts";
import { printLine } from "../../kubectl/objects/output.ts";
import { type Target, joinedServices } from "../../kubectl/objects/resolve.ts";
import { namedNamespace } from "../../kubectl/objects/scope.ts";
import { sharedPodError } from "../../kubectl/objects/shared-pods.ts";
import { createProgress } from "../../shared/progress.ts";
import { planDeploy, provideVolumes } from "../../projects/project/deploy.ts";
import { planFills } from "../../projects/project/fill.ts";
import { prepareDeploy } from "../../projects/project/prepare.ts";
import { readSource } from "../../projects/project/source.ts";
import { mountsOf } from "../../projects/volumes/mounts.ts";
import { type FileOptions, deployFiles } from "../options/deploy-options.ts";

export interface ServiceOptions extends FileOptions {
  readonly build?: boolean;
}

export interface OneOff {
  /** The workload whose template the pod gets. */
  readonly target: Target;
  readonly isStopped: boolean;
  /** All that the file has for it. */
  readonly objects: readonly KubeObject[];
  /** Creates the pod with all that it needs. */
  readonly create: (pod: Pod, submit: (pod: Pod) => Promise<Pod>) => Promise<Pod>;
}

/** The kinds that a one-off pod does not need. Their ports and hosts may be in use. */
const UNUSED = new Set(["HorizontalPodAutoscaler", "Ingress", "Service"]);

/** Starts the dependencies that do not run. Returns undefined if no compose file of the project has the service. */
export async function planOneOff(
  access: Access,
  key: string,
  { dryRun, ...given }: ServiceOptions,
): Promise<OneOff | undefined> {
  const { client } = access;
  const current = given.file === undefined ? currentProject() : undefined;
  const selected = namedNamespace(access, given) ?? current;
  if (given.file === undefined && (current === undefined || current !== selected)) return undefined;
  const files = given.file ?? requireProjectFiles();
  const progress = createProgress();
  const name = given.namespace === undefined ? {} : { projectName: given.namespace };
  const options = { ...given, ...name, services: [key], deps: false, progress };
  const project = readProject(files, { ...options, named: [key], secrets: "unknown" });
  if (given.file === undefined && !project.services.has(key)) return undefined;
  const leftOut = withCliErrors(() => leftOutServices(project));
  const dependencies = selectServices(project, [key], given.deps).filter((one) => one !== key && !leftOut.has(one));
  checkLeftOut(project, [key]);
  rejectJoined(key, networkOwner(project.services.get(key)!));
  const members = await listMembers(client, project.name);
  const liveOf = (service: string) =>
    members.find(
      (one) =>
        podSpecOf(one) && [one.metadata.name, ...joinedServices(podTemplateOf(one))].includes(serviceName(service)),
    );
  // This comes first, because an apply removes the images and files that no deployed service uses.
  if (!dryRun) {
    const services = dependencies.filter((one) => liveOf(one) === undefined || isStopped(liveOf(one)!));
    await checkNoOneOffs(client, project.name, services);
    await restartEnded(client, project.name, dependencies.map(serviceName), printLine);
    const release = {
      ...options,
      detach: false,
      rollback: false,
      timeout: DEFAULT_TIMEOUT_MS,
      waitsForManifests: false,
    };
    if (services.length > 0) await deployFiles(access, readSource(files, { ...options, services }), release);
  }

  const desired = await prepareDeploy(access, readSource(files, options), { ...options, isPlan: Boolean(dryRun) });
  const request = desired.request!;
  const { objects } = request.conversion!;
  const conversion = { ...request.conversion!, objects: objects.filter(({ kind = "" }) => !UNUSED.has(kind)) };
  const planned = await planDeploy(
    access,
    { request: { ...request, conversion, isOneOff: true }, manifests: [] },
    options,
  );
  const changes = planned.changes.filter(({ result }) => result !== "deleted");
  const target = changes.find(
    ({ manifest: { object } }) => podSpecOf(object) && object.metadata.name === serviceName(key),
  )!.manifest;
  const live = liveOf(key);
  const create: OneOff["create"] = async (pod, submit) => {
    // The deployed version may write a folder that the file now mounts read-only, so its backups continue.
    const version = { ...request.version, objects: [...request.version.objects, ...members] };
    const plan = { version, changes, conversion };
    const { stale = [], fills = [] } = Object.groupBy(await planFills(client, project.name, plan, options), (one) =>
      one.isRefresh ? "stale" : "fills",
    );
    for (const { claim } of stale) progress.note(`warning: volume ${claim.name} has the files of the last apply`);
    await provideVolumes(client, plan, changes, fills, progress);
    // A policy would also select the deployed pods.
    const kinds = ["ConfigMap", "Secret", ...(live === undefined ? ["NetworkPolicy"] : [])];
    const missing = changes.filter(
      ({ manifest, result }) => result === "created" && kinds.includes(manifest.resource.kind),
    );
    await applyChanges(client, missing, () => {});
    return submitWithSecrets(
      client,
      live === undefined ? pod : withTemporaryCopies(pod, live, members),
      changes,
      submit,
    );
  };
  return { target, isStopped: live !== undefined && isStopped(live), objects, create };
}

/** Throws if a service runs in the pods of `owner`, because a new pod cannot join their network. */
export function rejectJoined(service: string, owner: string | undefined): void {
  if (owner !== undefined) throw sharedPodError("run", service, owner, `use \`tri exec ${service} COMMAND\``);
}

/** Throws if a one-off pod runs in place of one of the services, such as the server of a database under repair. */
async function checkNoOneOffs(client: Access["client"], project: string, services: readonly string[]): Promise<void> {
  if (services.length === 0) return;
  const labelSelector = `${NAME_LABEL} in (${services.map(serviceName).join()})`;
  const { items } = await client.resource<Pod>(PODS, project).list({ labelSelector });
  const other = items.find((pod) => !isPodTerminal(pod) && controllerOf(pod) === undefined);
  if (other === undefined) return;
  throw cliError("conflict", `pod ${other.metadata.name} runs in place of a stopped dependency`, {
    fix: "wait until it has ended, or add --no-deps",
  });
}

/**
 * The first pod with a new version of a writable configuration carries over what the service has written. That has to
 * be a pod of the release, so a one-off pod gets a temporary copy.
 */
function withTemporaryCopies(pod: Pod, live: KubeObject, members: readonly KubeObject[]): Pod {
  const copies = members.filter(({ metadata }) =>
    metadata.annotations?.[VOLUME_ANNOTATIONS.source]?.startsWith("configuration:"),
  );
  const version = (spec: Pod["spec"] | undefined, claim: string) => mountsOf(spec, claim)[0]?.subPath;
  const changed = copies
    .map(({ metadata }) => metadata.name)
    .filter((claim) => version(pod.spec, claim) !== version(podSpecOf(live), claim));
  const volumes = (pod.spec.volumes ?? []).map((one) =>
    changed.includes(one.persistentVolumeClaim?.claimName ?? "") ? { name: one.name, emptyDir: {} } : one,
  );
  return { ...pod, spec: { ...pod.spec, volumes } };
}

/** Gives the pod its own copies of the Secrets that differ from the deployed ones, and deletes them with it. */
async function submitWithSecrets(
  client: Access["client"],
  pod: Pod,
  changes: readonly Change[],
  submit: (pod: Pod) => Promise<Pod>,
): Promise<Pod> {
  const secrets = client.resource<Secret>(SECRETS, pod.metadata.namespace);
  const copies = new Map<unknown, string>();
  try {
    for (const { after, result } of changes) {
      if (after?.kind !== "Secret" || result === "created" || result === "unchanged") continue;
      const metadata = { name: `${after.metadata.name}-run-${randomUUID().slice(0, 8)}` };
      await secrets.create({ metadata, data: (after as Secret).data ?? {} });
      copies.set(after.metadata.name, metadata.name);
    }
    const rename = (key: string, value: { name?: string }): unknown => {
      if (key === "secretName") return copies.get(value) ?? value;
      return /^secret(?:Ref|KeyRef)?$/.test(key) && copies.has(value.name)
        ? { ...value, name: copies.get(value.name) }
        : value;
    };
    const created = await submit({ ...pod, spec: parseJson(JSON.stringify(pod.spec, rename)) as Pod["spec"] });
    const ownerReferences = [{ apiVersion: "v1", kind: "Pod", name: created.metadata.name, uid: created.metadata.uid }];
    for (const name of copies.values())
      await secrets.patch(name, { type: "merge", body: { metadata: { ownerReferences } } });
    return created;
  } catch (thrown) {
    for (const name of copies.values()) await secrets.delete(name);
    throw thrown;
  }
}
