import { randomBytes } from "node:crypto";
import { TriremeError } from "@trireme/base";
import { Command, Option } from "commander";
import { deadlineAfter } from "../../shared/access/duration.ts";
import { cliError } from "../../shared/errors/problem.ts";
import { printNote } from "../../kubectl/objects/output.ts";
import { nameOf, resolveOne } from "../../kubectl/objects/resolve.ts";
import { hasRollouts, restartRollout } from "../../kubectl/objects/rollout.ts";
import type { Scope } from "../../kubectl/objects/scope.ts";
import { formatWaterfall, toOtlp } from "../../kubectl/trace/format.ts";
import { recordRollout } from "../../kubectl/trace/record.ts";
import { type ScopeOptions, inScope, withScope } from "../options/scope-options.ts";

interface TraceOptions extends ScopeOptions {
  readonly restart?: boolean;
  readonly timeout: string;
  readonly output?: "otlp";
}

const HELP = `
Waits for the next change of a Deployment, StatefulSet or DaemonSet, and follows each new pod until it is
an endpoint of its Services.

Examples:
  tri trace deploy/web                      then change it in another terminal
  tri trace deploy/web --restart -o otlp    replace its pods now, and print OpenTelemetry JSON`;

export function traceCommand(): Command {
  const command = new Command("trace")
    .description("show where the time of a rollout goes")
    .argument("<object...>", "a service, KIND NAME or KIND/NAME")
    .option("--restart", "restart the workload instead of waiting for a change")
    .option("--timeout <duration>", "stop and print the trace so far after this time; 0 for never", "5m")
    .addOption(new Option("-o, --output <format>", "print an OTLP export request instead of a table").choices(["otlp"]))
    .addHelpText("after", HELP);
  return withScope(command).action((words: string[], options: TraceOptions) =>
    inScope(options, (scope) => trace(scope, words, options)),
  );
}

async function trace(scope: Scope, words: readonly string[], options: TraceOptions): Promise<void> {
  const deadline = deadlineAfter(options.timeout);
  const target = await resolveOne(scope, words);
  const name = nameOf(target);
  if (!hasRollouts(target)) {
    throw new TriremeError("BadRequest", `${name}: only Deployments, StatefulSets and DaemonSets can be traced`);
  }
  const begin = async (): Promise<void> => {
    if (options.restart) await restartRollout(scope.client, target);
    printNote(options.restart ? `Restarted ${name}. Waiting for its rollout.` : `Waiting for a change of ${name}.`);
  };
  const { root, pending } = await recordRollout(scope.client, target, begin, deadline);
  if (root !== undefined) {
    const otlp = (): string => `${JSON.stringify(toOtlp(root, randomBytes(16).toString("hex")))}\n`;
    process.stdout.write(options.output === "otlp" ? otlp() : formatWaterfall(root));
  }
  if (pending !== undefined) throw cliError("not-ready", `timed out waiting for ${name}: ${pending}`);
}
