import { randomUUID } from "node:crypto";
import { ignoring } from "@trireme/base";
import type { ApiClient } from "@trireme/client";
import { isConverted } from "@trireme/compose";
import { startStopped, storeOf, submitRestart, withRestartedDependents } from "@trireme/release";
import { Command } from "commander";
import { printLine } from "../../kubectl/objects/output.ts";
import {
  type Target,
  listWorkloads,
  nameOf,
  resolveAll,
  subjectOf,
  wholeProject,
} from "../../kubectl/objects/resolve.ts";
import { hasRollouts, rejectPaused, restartRollout, withRollouts } from "../../kubectl/objects/rollout.ts";
import { createScope } from "../../kubectl/objects/scope.ts";
import { wholePods } from "../../kubectl/objects/shared-pods.ts";
import { readCommit } from "../../projects/project/commit.ts";
import { readHistory } from "../../projects/project/history.ts";
import { currentOrigin } from "../../projects/project/origin.ts";
import { waitForServices } from "../../projects/project/progress/wait.ts";
import { followRelease, rejectProblems } from "../../projects/project/release.ts";
import { withClient } from "../options/access-options.ts";
import { type WaitOptions, waitTimeout, withWaitOptions } from "../options/deploy-options.ts";
import { type ScopeOptions, withScope } from "../options/scope-options.ts";
import { blockedServices } from "./blocked.ts";
import { refreshFiles } from "./refresh-files.ts";

export function restartCommand(): Command {
  const command = new Command("restart")
    .description("replace the pods of services; in a project, the old pods return if the new ones fail")
    .argument("[names...]", "services or KIND/NAME... (default: all of the selected project)")
    .option("--no-deps", "do not restart the dependents that have `restart: true`");
  return withScope(withWaitOptions(command), { selector: true }).action(
    (words: string[], options: ScopeOptions & WaitOptions & { deps: boolean }) =>
      withClient(options, async (access) => {
        const scope = createScope(access, options);
        const found =
          words.length === 0 ? await wholeProject(scope) : wholePods("restart", await resolveAll(scope, words));
        const workloads = await listWorkloads({ ...scope, selectors: {} });
        const named = withRollouts(found, words);
        const all = (options.deps ? withRestartedDependents(named, workloads) : named).filter(hasRollouts);
        for (const target of all) rejectPaused(target);
        // The controller checks only releases.
        rejectProblems(await blockedServices(scope.client, all.filter(isConverted), workloads));
        const released = await refreshFiles(access, all);
        const left = all.filter(({ object }) => !released.includes(object.metadata.name));
        for (const group of Map.groupBy(left, (one) => isConverted(one) && one.object.metadata.namespace).values())
          await restart(scope.client, group, options);
      }),
  );
}

/** Restarts services of one project, or workloads of none. */
async function restart(client: ApiClient, targets: readonly Target[], options: WaitOptions): Promise<void> {
  const project = isConverted(targets[0]!) ? targets[0]!.object.metadata.namespace : undefined;
  const timeoutMs = waitTimeout(options, project !== undefined);
  const record = project && (await ignoring("Forbidden", readHistory(client, project)));
  const names = targets.map(({ object }) => object.metadata.name);
  const folder = record && currentOrigin(record.project);
  const commit = folder ? await readCommit(folder) : {};
  const request = { id: randomUUID(), timeoutSeconds: Math.ceil(options.timeout / 1000), commit };
  const submitted = record && (await submitRestart(storeOf(client, project), record, names, request));
  if (submitted) {
    await followRelease(client, submitted, timeoutMs !== undefined);
    for (const name of names) printLine(`${name}: restarted`);
    return;
  }
  for (const target of targets) {
    await restartRollout(client, target);
    printLine(project ? `${target.object.metadata.name}: restarted` : `${nameOf(target)} restarted`);
  }
  const started = (await startStopped(client, targets, printLine)).map((one) => ({ ...one, place: subjectOf(one) }));
  const outcome = "nothing was rolled back, and the remaining pods restart when they can";
  if (timeoutMs !== undefined)
    await waitForServices(client, started, { timeoutMs, settleMs: 0, urlsOf: () => [], outcome });
}
