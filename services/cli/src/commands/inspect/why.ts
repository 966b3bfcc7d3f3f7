import { HEALTHREPORTS, type HealthReport, type KubeObject, PROJECTS, type Project, SECRETS } from "@trireme/api";
import { Semaphore, errorFrom, ignoring } from "@trireme/base";
import type { ApiClient } from "@trireme/client";
import { type Diagnosis, type Fix, diagnose, gatherFacts, nodesToCheck, withNetwork } from "@trireme/diagnosis";
import type { NetworkCheck } from "@trireme/contracts";
import type { PodQuery } from "@trireme/history";
import { Command, Option } from "commander";
import { readProblems } from "../../shared/access/verdict.ts";
import { type Paint, painter, plainLine, printable } from "../../shared/colour.ts";
import { checkNodeNetwork } from "../../shared/doctor/network.ts";
import { formatYaml, printNote } from "../../kubectl/objects/output.ts";
import { type Target, listWorkloads } from "../../kubectl/objects/resolve.ts";
import { listIn } from "../../kubectl/objects/scope.ts";
import { type MissingName, podQueryOf, resolvePresentAndPast } from "../../kubectl/pods/past-pods.ts";
import { type Failure, formatFailure, latestFailure } from "../../kubectl/pods/post-mortems.ts";
import { type ScopeOptions, inScope, withScope } from "../options/scope-options.ts";

const LOG_LINES = 5;
const LOG_BYTES = 2000;
/** Each check starts a few processes on its node. */
const MAX_CHECKED_NODES = 8;
/** A server runs no more queries of one user at once. */
const PARALLEL_LOOKUPS = 3;
/** How long a failure is shown after its service has recovered. */
const RECENT_MS = 86_400_000;

/** A diagnosis with the latest failure of the object's pods. */
type Answer = Diagnosis & Partial<Failure>;

const HELP = `
Explains projects, pods, workloads, Services, Ingresses, claims and nodes. In proposed commands, replace the
words in capitals. Make the same change in your manifest, or the next apply reverts it. For administrators,
it also sends packets through the network of the nodes on which the pods run. It shows the last failure
of a container and the changes before it, even if the pod or the service no longer exists.

Examples:
  tri why                 all services
  tri why api             one service
  tri why pod/api-0 service/db pvc/data`;

export function whyCommand(): Command {
  const command = new Command("why")
    .description("explain why something does not work, and how to fix it")
    .argument("[objects...]", "services, KIND [NAME...] or KIND/NAME... (default: all services)")
    .addOption(new Option("-o, --output <format>", "print a list of diagnoses").choices(["json", "yaml"]))
    .addHelpText("after", HELP);
  return withScope(command, { all: true, selector: true }).action(
    (words: string[], options: ScopeOptions & { output?: string }) =>
      inScope(options, async (scope) => {
        const all = async () => (await listWorkloads(scope)).filter(({ resource }) => resource.kind !== "CronJob");
        const { targets, missing } =
          words.length > 0
            ? await resolvePresentAndPast(scope, words, { wholeKinds: true })
            : { targets: await all(), missing: [] };
        const failures = new Failures(scope.client);
        const deleted = await Promise.all(missing.map((name) => explainMissing(failures, name)));
        const diagnoses = [...(await diagnoseAll(scope.client, targets, failures)), ...deleted];
        if (diagnoses.length === 0) printNote("No services found.");
        for (const problem of failures.problems) printNote(`Failures may be missing: ${plainLine(problem)}`);
        if (options.output === "json") process.stdout.write(`${JSON.stringify(diagnoses, null, 2)}\n`);
        else if (options.output === "yaml") process.stdout.write(formatYaml(diagnoses));
        else {
          // Ready pods can serve errors. The problems of other services are only a note beside named objects.
          const stream = words.length > 0 ? process.stderr : process.stdout;
          const reports = listIn<HealthReport>(scope, HEALTHREPORTS, {});
          const problems = await readProblems(scope.client, reports, painter(stream), "tri why ");
          if (problems.length > 0) stream.write(`${problems.join("\n")}\n\n`);
          if (problems.length > 0 && words.length === 0)
            stream.write(await failedReleases(scope.client, await reports));
          process.stdout.write(diagnoses.map((one) => render(one, painter(process.stdout))).join("\n"));
        }
      }),
  );
}

/** Describes the failed releases that have an alert, with the log lines that an alert must not contain. */
async function failedReleases(client: ApiClient, reports: readonly HealthReport[]): Promise<string> {
  const failed = reports.filter(({ alerts = [] }) => alerts.some(({ type }) => type === "ReleaseFailed"));
  const texts = failed.map(async ({ metadata: { name } }) => {
    const project = await ignoring(["Forbidden", "NotFound"], client.resource<Project>(PROJECTS, name).get(name));
    return (project?.status?.problems ?? []).map(({ message, fix }) => {
      const lines = [`in the last release of ${name}, ${message}`, ...(fix ? [`fix: ${fix}`] : [])];
      return `${printable(lines.join("\n").replaceAll("\n", "\n  "))}\n\n`;
    });
  });
  return (await Promise.all(texts)).flat().join("");
}

/** Looks up failures. Collects errors as problems, since a diagnosis is useful without its failure. */
class Failures {
  readonly problems = new Set<string>();
  private readonly client: ApiClient;
  private readonly lookups = new Semaphore(PARALLEL_LOOKUPS);

  constructor(client: ApiClient) {
    this.client = client;
  }

  async latest(queries: readonly PodQuery[]): Promise<Failure | undefined> {
    const { failure, problems } = await this.lookups
      .run(() => latestFailure(this.client, queries))
      .catch((thrown: unknown) => ({ failure: undefined, problems: [errorFrom(thrown).message] }));
    for (const problem of problems) this.problems.add(problem);
    return failure;
  }
}

async function explainMissing(failures: Failures, { error, name, queries }: MissingName): Promise<Answer> {
  const failure = await failures.latest(queries);
  if (failure === undefined) throw error;
  return { object: name, healthy: false, message: "no longer exists", details: [], causes: [], fixes: [], ...failure };
}

async function diagnoseAll(client: ApiClient, targets: readonly Target[], failures: Failures): Promise<Answer[]> {
  const found: { diagnosis: Diagnosis; nodes: readonly string[]; failure: Promise<Failure | undefined> }[] = [];
  for (const [namespace, group] of Map.groupBy(targets, ({ object }) => object.metadata.namespace)) {
    const facts = await gatherFacts(
      async (resource, within, options) => {
        const reader = resource === SECRETS ? client.metadataOnly() : client;
        return (await reader.resource<KubeObject>(resource, within).list(options)).items;
      },
      namespace,
      Date.now(),
      { kinds: group.map(({ resource }) => resource.kind) },
    );
    for (const { resource, object } of group) {
      const diagnosis = await withLogs(client, namespace ?? "", diagnose(facts, resource, object));
      const query = podQueryOf({ resource, object });
      const since = diagnosis.healthy ? Date.now() - RECENT_MS : undefined;
      const failure = failures.latest(query === undefined ? [] : [{ ...query, since }]);
      found.push({ diagnosis, nodes: nodesToCheck(facts, resource.kind, object), failure });
    }
  }
  const checks = await checkNetworks(client, [...new Set(found.flatMap(({ nodes }) => nodes))]);
  return Promise.all(
    found.map(async ({ diagnosis, failure, nodes }) => ({
      ...withNetwork(diagnosis, new Map(checks.filter(([node]) => nodes.includes(node)))),
      ...(await failure),
    })),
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

function render({ postMortem, suspects = [], ...diagnosis }: Answer, paint: Paint): string {
  const fixes = new Map(fixesOf(diagnosis).map((fix) => [fix.description + fix.command, fix])).values();
  const steps = [...fixes].flatMap(({ description, command }) => [
    "",
    `  ${plainLine(description)}:`,
    `    ${paint("cyan", plainLine(command))}`,
  ]);
  const chain = chainOf(diagnosis, paint, "");
  const hasLog = chain.some((line) => line.trimStart().startsWith("log: "));
  // After a rollback, or any other recovery, there is no change to revert.
  const open = diagnosis.healthy ? [] : suspects;
  const failure = postMortem ? formatFailure({ postMortem, suspects: open }, paint, Date.now(), !hasLog) : [];
  return [...chain, ...steps, ...failure, ""].join("\n");
}

function chainOf(
  { object, subject = object, healthy, message, details, causes }: Diagnosis,
  paint: Paint,
  prefix: string,
): string[] {
  return [
    `${prefix}${paint(["bold", healthy ? "green" : "red"], plainLine(subject))} ${plainLine(message)}`,
    ...details.map((line) => `    ${plainLine(line)}`),
    ...causes.flatMap((cause) => chainOf(cause, paint, healthy ? "but " : "because ")).map((line) => `  ${line}`),
  ];
}

/** Returns the fixes of the root causes first. */
function fixesOf({ causes, fixes }: Diagnosis): Fix[] {
  return [...causes.flatMap(fixesOf), ...fixes];
}
