import { Command, Option } from "commander";
import type { Deployment } from "@trireme/api";
import { sleep } from "@trireme/base";
import { isConverted } from "@trireme/compose";
import { isFinished, startWorkloads, stopWorkloads } from "@trireme/release";
import { parseDuration } from "../../shared/access/duration.ts";
import { CliError, cliError } from "../../shared/errors/problem.ts";
import { printLine, printNote } from "../../kubectl/objects/output.ts";
import {
  type Target,
  listWorkloads,
  nameOf,
  resolveAll,
  subjectOf,
  wholeProject,
} from "../../kubectl/objects/resolve.ts";
import type { Scope } from "../../kubectl/objects/scope.ts";
import { wholePods } from "../../kubectl/objects/shared-pods.ts";
import { waitForSites } from "../../projects/project/progress/sites.ts";
import { waitForServices } from "../../projects/project/progress/wait.ts";
import { locatedProblem } from "../../projects/project/release.ts";
import { collect } from "../options/cluster-option.ts";
import { type WaitOptions, waitTimeout, withWaitOptions } from "../options/deploy-options.ts";
import { type ScopeOptions, inScope, withScope } from "../options/scope-options.ts";
import { readProject } from "../../shared/compose/read.ts";
import { announceOnInterrupt } from "../../shared/interrupt.ts";

interface Options extends ScopeOptions, WaitOptions {
  readonly file?: string[];
}

export function stopCommands(): Command[] {
  const timeout = new Option("--timeout <duration>", "maximum time to wait for the pods to end");
  return [
    define("stop", "stop services; their volumes and numbers of replicas are kept", stop).addOption(
      timeout.argParser(parseDuration).default(parseDuration("5m"), "5m"),
    ),
    withWaitOptions(define("start", "start stopped services, and the services that they depend on", start)),
  ];
}

function define(name: string, description: string, action: typeof stop): Command {
  const command = new Command(name)
    .description(description)
    .argument("[names...]", "services, projects or KIND/NAME... (default: all of the selected project)")
    .option("-f, --file <file>", "compose file or folder of the project; repeatable", collect);
  return withScope(command, { selector: true }).action((words: string[], options: Options) => {
    const namespace = options.namespace ?? (options.file && readProject(options.file, { secrets: "unknown" }).name);
    return inScope({ ...options, namespace }, async (scope) =>
      action(scope, await findWorkloads(scope, words), options, words),
    );
  });
}

async function findWorkloads(scope: Scope, words: readonly string[]): Promise<Target[]> {
  const found = words.length === 0 ? await wholeProject(scope) : await resolveAll(scope, words);
  if (found.length === 0) throw cliError("not-found", "no services found", { fix: "start one with `tri up`" });
  const other = found.find(
    ({ owner, resource: { kind } }) => !owner && !/^(?:Deployment|StatefulSet|DaemonSet|(?:Cron)?Job)$/.test(kind),
  );
  if (other === undefined) return found;
  throw cliError("invalid-request", `${nameOf(other)} cannot be stopped or started`, {
    fix: "name a service, as `tri ps` does",
  });
}

async function stop({ client }: Scope, targets: Target[], { timeout }: Options, _words: string[]): Promise<void> {
  using _state = announceOnInterrupt("some services may be stopped, and others not; run `tri stop` or `tri start`");
  const options = { sleep, report: printLine, timeoutMs: timeout };
  const problems = (await stopWorkloads(client, wholePods("stop", targets), options)).map((one) =>
    locatedProblem(one, []),
  );
  if (problems.length > 0) throw new CliError(problems, { outcome: "all other pods have stopped, and none restarts" });
}

/** Starts what is stopped or has ended, of workloads and their dependencies. Returns the named and the stopped ones. */
export async function resume(scope: Scope, named: readonly Target[]): Promise<Target[]> {
  return startWorkloads(scope.client, named, await listWorkloads({ ...scope, selectors: {} }), printLine);
}

async function start(scope: Scope, named: Target[], options: Options, words: string[]): Promise<void> {
  const started = [];
  const workloads = new Map(named.map((one) => one.owner ?? one).map((one) => [one.object.metadata.uid, one]));
  const ended = named.find(({ object }) => words.includes(object.metadata.name) && isFinished(object));
  if (ended !== undefined) {
    const { name } = ended.object.metadata;
    const fix = `\`tri run ${name}\` runs it once more`;
    throw cliError("invalid-request", `the task ${name} has ended, and is not started again`, { fix });
  }
  for (const target of await resume(scope, [...workloads.values()])) {
    const { name } = target.object.metadata;
    if (words.includes(name) && (target.object as Deployment).spec.replicas === 0)
      throw cliError("invalid-request", `${name} has no replica to start`, { fix: `run \`tri scale ${name}=1\`` });
    if (!isFinished(target.object)) started.push({ ...target, place: subjectOf(target) });
    else if (words.length > 0)
      printNote(`${name} has ended and is not started again; \`tri run ${name}\` runs it once more`);
  }
  const timeoutMs = waitTimeout(options);
  if (timeoutMs === undefined || started.length === 0) return;
  const outcome = "the services were started";
  const deadline = performance.now() + timeoutMs;
  await waitForServices(scope.client, started, { timeoutMs, settleMs: 0, urlsOf: () => [], outcome });
  for (const [project, own] of Map.groupBy(started.filter(isConverted), ({ object }) => object.metadata.namespace!)) {
    const names = own.map(({ object }) => object.metadata.name);
    await waitForSites(scope.client, project, names, deadline - performance.now());
  }
}
