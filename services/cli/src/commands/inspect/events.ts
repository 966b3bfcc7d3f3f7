import { EVENTS, type Event } from "@trireme/api";
import { Command, InvalidArgumentError, Option } from "commander";
import { parseMoment } from "../../shared/access/duration.ts";
import { isVerbose } from "../../shared/progress.ts";
import { eventsSince } from "../../kubectl/history/events.ts";
import { eventRows, inFileTerms, isAbout, isAboutDependent, sortEvents } from "../../kubectl/objects/events.ts";
import { follow } from "../../kubectl/objects/follow.ts";
import {
  type OutputOptions,
  formatObjects,
  formatStream,
  isTable,
  outputOption,
  printNote,
  rowPrinter,
} from "../../kubectl/objects/output.ts";
import { listWorkloads, parseReferences, resolveAll } from "../../kubectl/objects/resolve.ts";
import { type Scope, listIn, namespacesOf, needsNamespaceColumn } from "../../kubectl/objects/scope.ts";
import { type ScopeOptions, inScope, withScope } from "../options/scope-options.ts";
import { withVerbose } from "../options/verbose.ts";

interface EventsOptions extends ScopeOptions, OutputOptions {
  readonly for?: string;
  readonly types?: string[];
  readonly watch?: boolean;
  readonly since?: number;
}

export function eventsCommand(): Command {
  const command = new Command("events")
    .description("list recent events, oldest first")
    .argument("[names...]", "only events of these services and their pods")
    .option("--for <kind/name>", "only events of this object, which may have been deleted")
    .option("--types <types>", "Normal, Warning or both", (text) => {
      const types = text.toLowerCase().split(",");
      if (types.every((type) => type === "normal" || type === "warning")) return types;
      throw new InvalidArgumentError("must be Normal or Warning");
    })
    .addOption(
      new Option("--since <time>", "events of the history after a time, such as 24h")
        .argParser(parseMoment)
        .conflicts("watch"),
    )
    .option("-w, --watch", "print new events until interrupted")
    .option("--no-headers", "omit the header of the table")
    .addOption(outputOption());
  withVerbose(command, "all events with the kinds of Kubernetes, also in a project");
  return withScope(command, { all: true }).action((words: string[], options: EventsOptions) =>
    inScope(options, (scope) => events(scope, words, options)),
  );
}

async function events(scope: Scope, words: readonly string[], options: EventsOptions): Promise<void> {
  const targets = words.length === 0 ? undefined : await resolveAll(scope, words);
  const [only] = options.for === undefined ? [] : await parseReferences(scope.client, [options.for]);
  const matches = (event: Event): boolean => {
    const { kind, name } = event.involvedObject;
    if (only !== undefined && (kind !== only.resource.kind || name !== (only.name ?? name))) return false;
    if (options.types?.includes(event.type?.toLowerCase() ?? "") === false) return false;
    return targets?.some((target) => isAbout(target, event) || isAboutDependent(target, event)) ?? true;
  };
  const { since } = options;
  const listed = (await (since === undefined ? listIn<Event>(scope, EVENTS) : eventsSince(scope, since))).filter(
    matches,
  );
  const isPlain = isVerbose() || only !== undefined || !isTable(options.output);
  const workloads = isPlain ? [] : await listWorkloads(scope);
  const printRows = rowPrinter(options);
  const print = (found: readonly Event[]): void => {
    const sorted = sortEvents(found.filter(matches));
    const objects = sorted.map((object) => ({ resource: EVENTS, object }));
    const shown = inFileTerms(sorted, workloads);
    if (isTable(options.output)) printRows(eventRows(shown, Date.now(), needsNamespaceColumn(scope, listed)));
    else process.stdout.write((options.watch ? formatStream : formatObjects)(objects, options.output));
  };
  if (listed.length === 0 && isTable(options.output) && !options.watch) return printNote("No events found.");
  print(listed);
  if (!options.watch) return;
  await Promise.all(
    (await namespacesOf(scope)).map((namespace) =>
      follow(scope.client.resource<Event>(EVENTS, namespace), {}, print, listed),
    ),
  );
}
