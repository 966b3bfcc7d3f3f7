import { EVENTS, type Event, PODS } from "@trireme/api";
import type { ApiClient } from "@trireme/client";
import { Command } from "commander";
import { describeObject, describeTable } from "../../kubectl/objects/describe.ts";
import { eventRows, isAbout, isAboutDependent, sortEvents } from "../../kubectl/objects/events.ts";
import { printNote } from "../../kubectl/objects/output.ts";
import { type Target, podsOf, resolveAll } from "../../kubectl/objects/resolve.ts";
import { ignoreForbidden } from "../../kubectl/objects/scope.ts";
import { rowsOf } from "../../kubectl/objects/tables.ts";
import { type ScopeOptions, inScope, withScope } from "../options/scope-options.ts";

export function describeCommand(): Command {
  const command = new Command("describe")
    .description("show the details of objects, with their pods and events")
    .argument("<objects...>", "services, KIND [NAME...] or KIND/NAME...");
  return withScope(command, { all: true, selector: true }).action((words: string[], options: ScopeOptions) =>
    inScope(options, async (scope) => {
      const targets = await resolveAll(scope, words, { wholeKinds: true });
      if (targets.length === 0) printNote("No resources found.");
      for (const [i, target] of targets.entries())
        process.stdout.write(`${i === 0 ? "" : "\n"}${await describe(scope.client, target)}`);
    }),
  );
}

async function describe(client: ApiClient, target: Target): Promise<string> {
  const { resource, object } = target;
  const isPod = resource === PODS;
  const [[header = [], cells = []], pods = [], events] = await Promise.all([
    rowsOf(client, resource, [object], { wide: isPod }),
    isPod ? undefined : ignoreForbidden(podsOf(client, target)),
    ignoreForbidden(client.resource<Event>(EVENTS, object.metadata.namespace).list()),
  ]);
  const summary = header.flatMap((title, i) => {
    const label = title.replaceAll(
      /\b(?!IP\b)(\w)(\w+)/g,
      (_, first: string, rest: string) => first + rest.toLowerCase(),
    );
    return title === "NAME" || ["", "<none>"].includes(cells[i] ?? "") ? [] : [[label, cells[i]!] as const];
  });
  const isOwn = (event: Event): boolean =>
    isAbout(target, event) && [undefined, object.metadata.uid, object.metadata.name].includes(event.involvedObject.uid);
  const shown = events?.items.filter(
    (event) => isOwn(event) || (event.type === "Warning" && isAboutDependent(target, event)),
  );
  return [
    describeObject(target, summary),
    pods.length === 0
      ? ""
      : describeTable("Pods", await rowsOf(client, PODS, pods, { namespace: !resource.namespaced })),
    shown === undefined ? "" : describeTable("Events", eventRows(sortEvents(shown), Date.now())),
  ].join("");
}
