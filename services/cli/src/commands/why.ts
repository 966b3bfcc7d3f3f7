import { type KubeObject, type NetworkCheck, SECRETS } from "@trireme/api";
import { errorFrom } from "@trireme/base";
import type { ApiClient } from "@trireme/client";
import { type Diagnosis, type Fix, diagnose, gatherFacts, nodesToCheck, withNetwork } from "@trireme/diagnosis";
import { Command, Option } from "commander";
import { stringify } from "yaml";
import { type Paint, painter, plainLine } from "../colour.ts";
import { checkNodeNetwork } from "../doctor/network.ts";
import { printNote } from "../objects/output.ts";
import { type Target, listApplications, resolveAll } from "../objects/resolve.ts";
import { type ScopeOptions, inScope, withScope } from "./scope-options.ts";

const LOG_LINES = 5;
const LOG_BYTES = 2000;
/** Each check starts a few processes on its node. */
const MAX_CHECKED_NODES = 8;

const HELP = `
Explains pods, workloads, Services, Ingresses, claims and nodes. In the proposed commands, replace the
words in capitals. Make the same change in your manifest, or the next apply reverts it. For administrators,
it also sends packets through the network of the nodes on which the pods run.

Examples:
  tri why                 all applications
  tri why api             one application
  tri why pod/api-0 service/db pvc/data`;

export function whyCommand(): Command {
  const command = new Command("why")
    .description("explain why something does not work, and how to fix it")
    .argument("[objects...]", "applications, KIND [NAME...] or KIND/NAME... (default: all applications)")
    .addOption(new Option("-o, --output <format>", "print a list of diagnoses").choices(["json", "yaml"]))
    .addHelpText("after", HELP);
  return withScope(command, { all: true, selector: true }).action(
    (words: string[], options: ScopeOptions & { output?: string }) =>
      inScope(options, async (scope) => {
        const targets =
          words.length > 0
            ? await resolveAll(scope, words, { wholeKinds: true })
            : (await listApplications(scope)).filter(({ resource }) => resource.kind !== "CronJob");
        if (targets.length === 0) printNote("No resources found.");
        const diagnoses = await diagnoseAll(scope.client, targets);
        if (options.output === "json") process.stdout.write(`${JSON.stringify(diagnoses, null, 2)}\n`);
        else if (options.output === "yaml") process.stdout.write(stringify(diagnoses));
        else process.stdout.write(diagnoses.map((one) => render(one, painter(process.stdout))).join("\n"));
      }),
  );
}

async function diagnoseAll(client: ApiClient, targets: readonly Target[]): Promise<Diagnosis[]> {
  const found: { readonly diagnosis: Diagnosis; readonly nodes: readonly string[] }[] = [];
  for (const [namespace, group] of Map.groupBy(targets, ({ object }) => object.metadata.namespace)) {
    const facts = await gatherFacts(
      async (resource, within, options) => {
        const reader = resource === SECRETS ? client.metadataOnly() : client;
        return (await reader.resource<KubeObject>(resource, within).list(options)).items;
      },
      namespace,
      Date.now(),
    );
    for (const { resource, object } of group) {
      const diagnosis = await withLogs(client, namespace ?? "", diagnose(facts, resource, object));
      found.push({ diagnosis, nodes: nodesToCheck(facts, resource.kind, object) });
    }
  }
  const checks = await checkNetworks(client, [...new Set(found.flatMap(({ nodes }) => nodes))]);
  return found.map(({ diagnosis, nodes }) =>
    withNetwork(diagnosis, new Map(checks.filter(([node]) => nodes.includes(node)))),
  );
}

/** Runs the network checks of nodes, within the cluster. Only administrators may run them. */
async function checkNetworks(client: ApiClient, nodes: readonly string[]): Promise<[string, NetworkCheck][]> {
  if (nodes.length > MAX_CHECKED_NODES) {
    printNote(`The network is checked on ${MAX_CHECKED_NODES} of ${nodes.length} nodes.`);
  }
  const checks = nodes.slice(0, MAX_CHECKED_NODES).map(async (node): Promise<[string, NetworkCheck][]> => {
    try {
      return [[node, await checkNodeNetwork(client, node, false)]];
    } catch (thrown) {
      const { code, message } = errorFrom(thrown);
      if (code !== "Forbidden") printNote(`The network of node ${node} was not checked: ${message}`);
      return [];
    }
  });
  return (await Promise.all(checks)).flat();
}

/** Adds the last lines of the logs that a diagnosis refers to. */
async function withLogs(client: ApiClient, namespace: string, { log, ...diagnosis }: Diagnosis): Promise<Diagnosis> {
  const causes = await Promise.all(diagnosis.causes.map((cause) => withLogs(client, namespace, cause)));
  if (log === undefined) return { ...diagnosis, causes };
  const query = `container=${log.container}&previous=${log.previous}&tailLines=${LOG_LINES}&limitBytes=${LOG_BYTES}`;
  const text = await client.raw("GET", `/api/v1/namespaces/${namespace}/pods/${log.pod}/log?${query}`).then(
    ({ status, body }) => (status === 200 ? body.toString() : `(not available: status ${status})`),
    (thrown: unknown) => `(not available: ${errorFrom(thrown).message})`,
  );
  const lines = text.split("\n").flatMap((line) => (line === "" ? [] : `log: ${line}`));
  return { ...diagnosis, causes, details: [...diagnosis.details, ...lines] };
}

function render(diagnosis: Diagnosis, paint: Paint): string {
  const fixes = new Map(fixesOf(diagnosis).map((fix) => [fix.description + fix.command, fix])).values();
  const steps = [...fixes].flatMap(({ description, command }) => [
    "",
    `  ${plainLine(description)}:`,
    `    ${paint("cyan", plainLine(command))}`,
  ]);
  return [...chainOf(diagnosis, paint, ""), ...steps, ""].join("\n");
}

function chainOf({ object, healthy, message, details, causes }: Diagnosis, paint: Paint, prefix: string): string[] {
  return [
    `${prefix}${paint(["bold", healthy ? "green" : "red"], object)} ${plainLine(message)}`,
    ...details.map((line) => `    ${plainLine(line)}`),
    ...causes.flatMap((cause) => chainOf(cause, paint, healthy ? "but " : "because ")).map((line) => `  ${line}`),
  ];
}

/** Returns the fixes of the root causes first. */
function fixesOf({ causes, fixes }: Diagnosis): Fix[] {
  return [...causes.flatMap(fixesOf), ...fixes];
}
