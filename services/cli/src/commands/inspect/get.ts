import type { KubeObject } from "@trireme/api";
import { hasCode } from "@trireme/base";
import { Command, Option } from "commander";
import { parseMoment } from "../../shared/access/duration.ts";
import { cliError } from "../../shared/errors/problem.ts";
import { objectsAt } from "../../kubectl/history/past.ts";
import { follow } from "../../kubectl/objects/follow.ts";
import { compilePath } from "../../kubectl/objects/json-template.ts";
import {
  type OutputOptions,
  formatObjects,
  formatRows,
  formatStream,
  isTable,
  outputOption,
  printNote,
  rowPrinter,
} from "../../kubectl/objects/output.ts";
import { type Reference, type Target, parseReferences, resolveReference } from "../../kubectl/objects/resolve.ts";
import type { Scope } from "../../kubectl/objects/scope.ts";
import { type Columns, rowsOf } from "../../kubectl/objects/tables.ts";
import { type ScopeOptions, inScope, withScope } from "../options/scope-options.ts";

interface GetOptions extends ScopeOptions, OutputOptions {
  readonly watch?: boolean;
  readonly at?: number;
  readonly showLabels?: boolean;
  readonly sortBy?: string;
  readonly ignoreNotFound?: boolean;
}

export function getCommand(): Command {
  const command = new Command("get")
    .description("list objects of any kind")
    .argument("<objects...>", "KIND[,KIND...] [NAME...] or KIND/NAME..., e.g. pods, deploy/web, all")
    .addOption(outputOption())
    .option("-w, --watch", "print changes until interrupted")
    .addOption(
      new Option("--at <time>", "as they were at a time, such as 10m or 2026-01-31T12:00:00Z")
        .argParser(parseMoment)
        .conflicts("watch"),
    )
    .option("--field-selector <fields>", "only objects with these fields, e.g. status.phase=Running")
    .option("--sort-by <jsonpath>", "sort by a field, e.g. .metadata.creationTimestamp")
    .option("--show-labels", "add a column with the labels")
    .option("--no-headers", "omit the header of a table")
    .option("--ignore-not-found", "succeed if an object does not exist");
  return withScope(command, { all: true, selector: true }).action((words: string[], options: GetOptions) =>
    inScope(options, async (scope) =>
      (options.watch ? watch : get)(scope, await parseReferences(scope.client, words), options),
    ),
  );
}

async function get(scope: Scope, references: readonly Reference[], options: GetOptions): Promise<void> {
  const { at } = options;
  const results = await Promise.allSettled(
    references.map((one) => (at === undefined ? resolveReference(scope, one) : objectsAt(scope, one, at))),
  );
  const targets = sorted(
    results.flatMap((result) => (result.status === "fulfilled" ? result.value : [])),
    options.sortBy,
  );
  const isSingle = references.length === 1 && references[0]?.name !== undefined;
  if (isTable(options.output)) {
    const columns = {
      ...columnsOf(scope, targets, options),
      kind: new Set(references.map(({ resource }) => resource.kind)).size > 1,
    };
    const tables = [...Map.groupBy(targets, ({ resource }) => `${resource.group}/${resource.kind}`).values()].map(
      async (group) =>
        formatRows(
          await rowsOf(
            scope.client,
            group[0]!.resource,
            group.map(({ object }) => object),
            columns,
          ),
          options,
        ),
    );
    process.stdout.write((await Promise.all(tables)).join("\n"));
  } else if (results.some(({ status }) => status === "fulfilled")) {
    process.stdout.write(formatObjects(targets, options.output, isSingle));
  }
  for (const result of results) {
    if (result.status === "rejected" && !(options.ignoreNotFound && hasCode(result.reason, "NotFound")))
      throw result.reason;
  }
  if (targets.length > 0 || !isTable(options.output) || options.ignoreNotFound) return;
  if (scope.namespace === undefined || !references[0]?.resource.namespaced) return printNote("No resources found.");
  const projects = (await scope.projects()).map((name) => `-p ${name}`).join(" or ");
  printNote(
    `No resources found in ${scope.namespace} namespace.${projects && ` For a compose project, add ${projects}.`}`,
  );
}

async function watch(scope: Scope, [reference, ...others]: readonly Reference[], options: GetOptions): Promise<void> {
  if (reference === undefined || others.length > 0) throw cliError("usage", "--watch needs one kind or one object");
  const { resource, name } = reference;
  const named = name === undefined ? [] : await resolveReference(scope, reference);
  const client = scope.client.resource<KubeObject>(resource, named[0]?.object.metadata.namespace ?? scope.namespace);
  const printRows = rowPrinter(options);
  const print = async (objects: readonly KubeObject[]): Promise<void> => {
    if (objects.length === 0) return;
    if (isTable(options.output))
      return printRows(await rowsOf(scope.client, resource, objects, columnsOf(scope, named, options)));
    process.stdout.write(
      formatStream(
        objects.map((object) => ({ resource, object })),
        options.output,
      ),
    );
  };
  const selectors = name === undefined ? scope.selectors : { fieldSelector: `metadata.name=${name}` };
  await new Promise((resolve, reject) => {
    let printed = Promise.resolve();
    follow(client, selectors, (changed, deleted) => {
      printed = printed.then(() => print([...changed, ...deleted])).catch(reject);
    }).then(resolve, reject);
  });
}

function columnsOf(scope: Scope, targets: readonly Target[], { output, showLabels = false, at }: GetOptions): Columns {
  const isElsewhere = targets.some(
    ({ resource, object }) => resource.namespaced && object.metadata.namespace !== scope.namespace,
  );
  return { wide: output === "wide", labels: showLabels, namespace: scope.namespace === undefined || isElsewhere, at };
}

function sorted(targets: Target[], path: string | undefined): Target[] {
  if (path === undefined) return targets;
  const select = compilePath(path.replace(/^\{?\.?(.*?)\}?$/, ".$1"));
  const key = ({ object }: Target): string => String(select(object, object)[0] ?? "");
  const { compare } = new Intl.Collator("en", { numeric: true });
  return targets.toSorted((a, b) => compare(key(a), key(b)));
}
