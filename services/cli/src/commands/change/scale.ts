import {
  type Deployment,
  HORIZONTALPODAUTOSCALERS,
  type HorizontalPodAutoscaler,
  type ProjectProblem,
  type Scale,
} from "@trireme/api";
import { isConverted } from "@trireme/compose";
import { STOPPED, isComposeAutoscaler, isComposeService, scales } from "@trireme/contracts";
import { Command } from "commander";
import { ignoreNotFound } from "../../shared/access/access.ts";
import { problemsOf } from "../../shared/errors/classify.ts";
import { cliError } from "../../shared/errors/problem.ts";
import { printLine, printNote } from "../../kubectl/objects/output.ts";
import {
  type Target,
  clientFor,
  listWorkloads,
  nameOf,
  resolveAll,
  resolveOne,
  subjectOf,
} from "../../kubectl/objects/resolve.ts";
import { type Scope, ignoreForbidden } from "../../kubectl/objects/scope.ts";
import { wholePods } from "../../kubectl/objects/shared-pods.ts";
import { rejectProblems } from "../../projects/project/release.ts";
import { count } from "../options/cluster-option.ts";
import { type ScopeOptions, inScope, withScope } from "../options/scope-options.ts";
import { blockedServices } from "./blocked.ts";
import { resume } from "./stop.ts";

interface ScaleOptions extends ScopeOptions {
  readonly replicas?: number;
  readonly currentReplicas?: number;
  readonly all?: boolean;
}

interface Change {
  readonly target: Target;
  readonly replicas: number;
}

const INSTEAD_OF_SCALE: Readonly<Record<string, string>> = {
  CronJob: "it runs on a schedule: set `deploy.replicas` in the compose file, and run `tri up`",
  DaemonSet: "it has one pod on each node: remove `deploy.mode: global` from the compose file, and run `tri up`",
  Job: "it is a task: set `deploy.replicas` in the compose file, and run `tri up`",
  Pod: "name its service, as `tri ps` does",
};

export function scaleCommand(): Command {
  const command = new Command("scale")
    .description("set the number of replicas, or the minimum of a service with autoscale")
    .argument("<names...>", "NAME=COUNT..., or with --replicas: services, KIND NAME... or KIND/NAME...")
    .option("--replicas <count>", "the new number of replicas", count(0))
    .option("--current-replicas <count>", "fail unless this is the current number", count(0))
    .option("--all", "all objects of the kind in the namespace");
  return withScope(command, { selector: true }).action((words: string[], options: ScaleOptions) =>
    inScope(options, async (scope) => {
      const changes = await changesOf(scope, words, options);
      if (changes.length === 0) throw cliError("not-found", "no objects to scale");
      const checks = await Promise.all(
        changes.map(({ target }) => checkScalable(scope, target, options.currentReplicas)),
      );
      rejectProblems((await ignoreForbidden(blockedGrowth(scope, changes))) ?? []);
      for (const [i, change] of changes.entries()) await scale(scope, change, checks[i]!);
      // As in compose, `scale NAME=COUNT` also starts the service and its dependencies.
      const services = options.replicas === undefined ? changes.map(({ target }) => target).filter(isConverted) : [];
      const unstopped = services.map(async (one) => {
        if (!one.object.metadata.annotations?.[STOPPED]) return one;
        const body = { metadata: { annotations: { [STOPPED]: null } } };
        return {
          ...one,
          object: await clientFor(scope.client, one).patch(one.object.metadata.name, { type: "merge", body }),
        };
      });
      if (services.length > 0) await resume(scope, await Promise.all(unstopped));
    }),
  );
}

/** Returns why the additional pods of services could not start while a node is down. */
async function blockedGrowth(scope: Scope, changes: readonly Change[]): Promise<ProjectProblem[]> {
  const growing = changes.filter(
    ({ target, replicas }) => replicas > ((target.object as Deployment).spec.replicas ?? 1),
  );
  const services = growing.map(({ target }) => target).filter(isConverted);
  if (services.length === 0) return [];
  return blockedServices(scope.client, services, await listWorkloads({ ...scope, selectors: {} }));
}

async function changesOf(
  scope: Scope,
  words: readonly string[],
  { replicas, all, selector }: ScaleOptions,
): Promise<Change[]> {
  const invalid = () => cliError("usage", "specify either NAME=COUNT, or a name and --replicas COUNT");
  if (replicas !== undefined) {
    if (words.some((word) => word.includes("="))) throw invalid();
    const targets = await resolveAll(scope, words, { wholeKinds: all === true || selector !== undefined });
    return wholePods("scale", targets).map((target) => ({ target, replicas }));
  }
  return Promise.all(
    words.map(async (word) => {
      const [, name, number] = /^(.+)=(\d+)$/.exec(word) ?? [];
      if (name === undefined) throw invalid();
      const [target] = wholePods("scale", [await resolveOne(scope, [name])]);
      return { target: target!, replicas: Number(number) };
    }),
  );
}

/** Returns the JSON patch operations that test the expected number of replicas. */
async function checkScalable({ client }: Scope, target: Target, expected: number | undefined): Promise<object[]> {
  const found = await ignoreNotFound(
    clientFor(client, target).subresource("GET", target.object.metadata.name, "scale"),
  );
  if (found === undefined) {
    const fix = isComposeService(target.object) ? INSTEAD_OF_SCALE[target.resource.kind] : undefined;
    throw cliError("invalid-request", `${subjectOf(target)} cannot be scaled`, {
      fix: fix ?? "name a Deployment or StatefulSet",
    });
  }
  const current = (found as Scale).spec?.replicas ?? 0;
  if (current !== (expected ?? current))
    throw cliError("conflict", `${subjectOf(target)}: expected replicas to be ${expected}, was ${current}`);
  return expected === undefined ? [] : [{ op: "test", path: "/spec", value: (found as Scale).spec }];
}

export async function scale(
  scope: Scope,
  { target, replicas }: Change,
  precondition: readonly object[],
): Promise<void> {
  const { name } = target.object.metadata;
  // An autoscaler is inactive at zero replicas.
  const autoscalers = replicas === 0 ? [] : await autoscalersOf(scope, target);
  const own = autoscalers.find((one) => isComposeAutoscaler(one, target.object));
  if (own !== undefined) await setMinimum(scope, own, replicas);
  // The autoscaler removes replicas once the load allows it.
  if (own === undefined || ((target.object as Deployment).spec.replicas ?? 1) === 0) {
    const body = [...precondition, { op: "add", path: "/spec", value: { replicas } }];
    await clientFor(scope.client, target)
      .patch(name, { type: "json", subresource: "scale", body })
      .catch((thrown: unknown) => {
        throw isComposeService(target.object) ? refusalInFile(thrown, name) : thrown;
      });
  }
  if (own === undefined) printLine(isConverted(target) ? `${name}: scaled to ${replicas}` : `${nameOf(target)} scaled`);
  else printLine(`${name}: ${rangeText(replicas, own.spec.maxReplicas)}, until the next \`tri up\``);
  for (const { metadata } of autoscalers.filter((one) => one !== own)) {
    printNote(
      `Warning: horizontalpodautoscaler/${metadata.name} controls the number of replicas and may change it again`,
    );
  }
}

/** Names the service instead of the kind of its workload, with which the API begins a refusal. */
function refusalInFile(thrown: unknown, service: string): unknown {
  const [problem] = problemsOf(thrown);
  if (problem?.id !== "policy-denied") return thrown;
  const message = problem.message.replace(/^\S+ "[^"]+" is forbidden:/, `${service} is not scaled:`);
  return cliError(problem.id, message, { fix: problem.fix, cause: thrown });
}

function rangeText(min: number, max: number): string {
  return min >= max ? `scaled to ${min}` : `scaled to at least ${min}, and with the load up to ${max}`;
}

async function autoscalersOf({ client }: Scope, { object, resource }: Target): Promise<HorizontalPodAutoscaler[]> {
  const { name, namespace } = object.metadata;
  const all = await ignoreForbidden(
    client.resource<HorizontalPodAutoscaler>(HORIZONTALPODAUTOSCALERS, namespace).list(),
  );
  return (all?.items ?? []).filter((one) => scales(one, resource.kind, name));
}

/** The next release applies the range of the file again. */
async function setMinimum({ client }: Scope, { metadata, spec }: HorizontalPodAutoscaler, min: number): Promise<void> {
  const body = { spec: { minReplicas: min, ...(min > spec.maxReplicas && { maxReplicas: min }) } };
  await client.resource(HORIZONTALPODAUTOSCALERS, metadata.namespace).patch(metadata.name, { type: "merge", body });
}
