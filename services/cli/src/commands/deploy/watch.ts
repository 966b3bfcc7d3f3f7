import { once } from "node:events";
import { type WatchRule, serviceName, watchRulesOf } from "@trireme/compose";
import { Command } from "commander";
import type { Access } from "../../shared/access/access.ts";
import { readProject, selectServices, withCliErrors } from "../../shared/compose/read.ts";
import { cliError } from "../../shared/errors/problem.ts";
import { reportFailure } from "../../shared/errors/report.ts";
import { printNote } from "../../kubectl/objects/output.ts";
import { resolveOne } from "../../kubectl/objects/resolve.ts";
import { createScope } from "../../kubectl/objects/scope.ts";
import { createProgress } from "../../shared/progress.ts";
import { watchProject } from "../../projects/watch/project.ts";
import { withClient } from "../options/access-options.ts";
import { readFiles } from "./apply.ts";
import { type ApplyOptions, deployFiles } from "../options/deploy-options.ts";
import { withProject } from "./project.ts";
import { type ScopeOptions, withScope } from "../options/scope-options.ts";

interface Options extends Omit<ApplyOptions, "timeout">, ScopeOptions {
  readonly up: boolean;
}

/** How long a rebuilt service may take to start. Its files are not synced meanwhile. */
const TIMEOUT_MS = 120_000;

export function watchCommand(): Command {
  const command = new Command("watch").description("sync, restart or rebuild services when their files change");
  withProject(command).option("--no-up", "do not build and apply the project first");
  return withScope(command).action(async (names: string[], options: Options) => {
    const { namespace, projectName = namespace } = options;
    const project = readProject(options.file ?? [], {
      ...options,
      secrets: "unknown",
      ...(projectName && { projectName }),
    });
    const selected = selectServices(project, names, false).map(serviceName);
    const rules = withCliErrors(() => watchRulesOf(project)).filter(({ service }) => selected.includes(service));
    if (rules.length === 0) {
      throw cliError("usage", "no selected service has the key develop.watch", {
        fix: "add `develop: { watch: [{ action: sync, path: ./src, target: /app/src }] }` to a service",
      });
    }
    await withClient(options, (access) => watch(access, project.name, rules, options));
  });
}

async function watch(access: Access, namespace: string, rules: readonly WatchRule[], options: Options): Promise<void> {
  const progress = createProgress();
  const scope = createScope(access, { namespace });
  const workload = (name: string) => resolveOne(scope, [name]);
  const deploy = (only?: readonly string[]): Promise<void> =>
    deployFiles(access, readFiles(options), {
      ...options,
      only,
      progress,
      timeout: TIMEOUT_MS,
      waitsForManifests: true,
    });
  // Each rebuild applies the whole project, so they run one after the other.
  let previous: Promise<unknown> = Promise.resolve();
  const rebuild = (service: string): Promise<void> => {
    const next = previous.then(() => deploy([service]));
    previous = Promise.allSettled([next]);
    return next;
  };
  const prepare = async (): Promise<void> => {
    if (options.up) await deploy();
    else for (const rule of rules) await workload(rule.workload);
  };
  const stop = new AbortController();
  const { signal } = stop;
  for (const name of ["SIGINT", "SIGTERM"]) process.once(name, () => stop.abort());
  const report = (error: unknown): void => {
    if (signal.aborted) return;
    reportFailure(error, "tri watch");
    printNote("Still watching.");
  };
  const watching = watchProject(rules, {
    client: access.client,
    namespace,
    workload,
    rebuild,
    prepare,
    report,
    signal,
  });
  await Promise.race([watching, once(signal, "abort")]);
  printNote("Stopped watching. The services keep running; `tri up` returns them to their images.");
}
