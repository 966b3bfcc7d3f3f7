import { type Deployment, rolloutState } from "@trireme/api";
import type { ApiClient } from "@trireme/client";
import { Command, Option } from "commander";
import { deadlineAfter } from "../../shared/access/duration.ts";
import { cliError } from "../../shared/errors/problem.ts";
import { waitFor } from "../../kubectl/objects/follow.ts";
import { formatRows, formatYaml, printLine } from "../../kubectl/objects/output.ts";
import { type Target, nameOf, resolveAll } from "../../kubectl/objects/resolve.ts";
import {
  findRevision,
  rejectPaused,
  restartRollout,
  revisionsOf,
  setPaused,
  undoRollout,
  withRollouts,
} from "../../kubectl/objects/rollout.ts";
import { count } from "../options/cluster-option.ts";
import { type ScopeOptions, withScope } from "../options/scope-options.ts";
import { restartCommand } from "./restart.ts";
import { withClient } from "../options/access-options.ts";
import { createScope } from "../../kubectl/objects/scope.ts";

interface RolloutOptions extends ScopeOptions {
  readonly revision?: number;
  readonly toRevision?: number;
  readonly watch?: true | string;
  readonly timeout?: string;
}

/** Acts on one workload. A returned outcome is printed after its name. */
type Action = (
  client: ApiClient,
  target: Target,
  options: RolloutOptions,
  deadline?: AbortSignal,
) => Promise<string | undefined>;

const NAMES = "services, KIND [NAME...] or KIND/NAME...";

/** `rollout`, and `restart` as in compose. */
export function rolloutCommands(): Command[] {
  const rollout = new Command("rollout").description("watch, pause and undo the updates of a service");
  const add = (name: string, description: string, action: Action): Command =>
    withAction(rollout.command(name).description(description).argument("<names...>", NAMES), action);
  add("status", "wait until a rollout is complete", status)
    .addOption(new Option("-w, --watch [boolean]", "false prints the current state only").choices(["true", "false"]))
    .option("--timeout <duration>", "maximum time to wait, e.g. 2m");
  add("history", "list the revisions", history).option(
    "--revision <number>",
    "print the pod template of this revision",
    count(0),
  );
  add("undo", "return to an earlier revision", (client, target, { toRevision }) =>
    undoRollout(client, target, toRevision),
  ).option("--to-revision <number>", "the revision (default: the previous one)", count(0));
  add("restart", "replace the pods of workloads, without waiting for them", restartRollout);
  add("pause", "stop rolling out the changes of a Deployment", (client, target) => setPaused(client, target, true));
  add("resume", "resume a paused Deployment", (client, target) => setPaused(client, target, false));
  return [rollout, restartCommand()];
}

function withAction(command: Command, action: Action): Command {
  return withScope(command, { selector: true }).action((words: string[], options: RolloutOptions) =>
    withClient(options, async (access) => {
      const scope = createScope(access, options);
      const deadline = deadlineAfter(options.timeout);
      const targets = withRollouts(await resolveAll(scope, words, { wholeKinds: true }), words);
      // No pod is replaced if a later workload would be refused.
      if (["restart", "undo"].includes(command.name())) for (const target of targets) rejectPaused(target);
      for (const target of targets) {
        const outcome = await action(scope.client, target, options, deadline);
        if (outcome !== undefined) printLine(`${nameOf(target)} ${outcome}`);
      }
    }),
  );
}

async function status(
  client: ApiClient,
  target: Target,
  { watch }: RolloutOptions,
  deadline?: AbortSignal,
): Promise<undefined> {
  const name = `${target.resource.singular} "${target.object.metadata.name}"`;
  let last = "";
  const check = (object: Target["object"] | undefined): true | undefined => {
    if (object === undefined) throw cliError("not-found", `${name} was deleted`);
    const { metadata, spec, status: { observedGeneration, conditions = [] } = {} } = object as Deployment;
    if (
      observedGeneration === metadata.generation &&
      conditions.some(({ reason }) => reason === "ProgressDeadlineExceeded")
    ) {
      throw cliError("not-ready", `${name} exceeded its progress deadline`);
    }
    const state = rolloutState(target.resource.kind, object);
    const line =
      state === undefined
        ? `${name} successfully rolled out`
        : `Waiting for ${name} rollout to finish: ${state}${spec?.paused ? " (paused)" : ""}`;
    if (line !== last) printLine(line);
    last = line;
    return state === undefined || watch === "false" ? true : undefined;
  };
  if (check(target.object) === undefined) await waitFor(client, target, check, deadline);
}

async function history(client: ApiClient, target: Target, { revision }: RolloutOptions): Promise<undefined> {
  const revisions = await revisionsOf(client, target);
  const rows = revisions.map(({ number, cause = "<none>", template }) => [
    `${number}`,
    cause,
    (template.spec?.containers ?? []).map(({ image }) => image).join(","),
  ]);
  process.stdout.write(
    revision
      ? `${nameOf(target)} with revision #${revision}\n${formatYaml(findRevision(target, revisions, revision).template)}`
      : `${nameOf(target)}\n${formatRows([["REVISION", "CHANGE-CAUSE", "IMAGES"], ...rows])}`,
  );
}
