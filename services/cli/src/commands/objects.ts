import { RESOURCES, type Resource } from "@trireme/api";
import { TriremeError } from "@trireme/base";
import { type ApiClient, discoverResources } from "@trireme/client";
import { Command } from "commander";
import { stringify } from "yaml";
import { parseResponse, withAdminClient } from "../local/api.ts";
import { readCluster } from "../local/state.ts";
import { applyManifests, describeApplied, readManifests } from "../manifests/apply.ts";
import { formatTable } from "../table.ts";
import { type ClusterOption, collect, withCluster } from "./cluster-option.ts";

/** `get` and `apply`: a minimal replacement for kubectl. */
export function objectCommands(): Command[] {
  return [getCommand(), applyCommand()];
}

function applyCommand(): Command {
  const command = new Command("apply")
    .description("apply manifests")
    .requiredOption("-f, --file <file>", "manifest or folder to apply, - for stdin; repeatable", collect);
  return withCluster(command).action(async (options: ClusterOption & { file: string[] }) => {
    const manifests = readManifests(options.file);
    const applied = await withAdminClient(readCluster(options.cluster), (client) => applyManifests(client, manifests));
    for (const one of applied) process.stdout.write(`${describeApplied(one)}\n`);
  });
}

interface GetOptions extends ClusterOption {
  readonly namespace: string;
  readonly allNamespaces?: boolean;
  readonly selector?: string;
  readonly output?: string;
}

function getCommand(): Command {
  const command = new Command("get")
    .description("show objects as a table, or as json or yaml")
    .argument("<resource>", "e.g. pods, deploy, nodes")
    .argument("[name]", "object name (default: all objects)")
    .option("-n, --namespace <name>", "namespace", "default")
    .option("-A, --all-namespaces", "in all namespaces")
    .option("-l, --selector <labels>", "only objects with these labels, e.g. app=hello")
    .option("-o, --output <format>", "json, yaml or wide");
  return withCluster(command).action(async (kind: string, name: string | undefined, options: GetOptions) => {
    const asTable = options.output === undefined || options.output === "wide";
    const accept = asTable ? "application/json;as=Table;v=v1;g=meta.k8s.io" : "application/json";
    const response = await withAdminClient(readCluster(options.cluster), async (client) =>
      client.raw("GET", pathOf(await findResource(client, kind), name, options), { headers: { accept } }),
    );
    process.stdout.write(render(parseResponse(response), options.output));
  });
}

type Named = Pick<Resource, "group" | "version" | "resource" | "namespaced" | "singular" | "shortNames">;

/** Finds a resource by one of its names, as kubectl does: `backups`, `bk`, `backups.example.com`. */
async function findResource(client: ApiClient, word: string): Promise<Named> {
  const wanted = word.toLowerCase();
  const isWanted = ({ group, resource, singular, shortNames }: Named): boolean =>
    [resource, singular, `${resource}.${group}`, ...shortNames].includes(wanted);
  const found = RESOURCES.find(isWanted) ?? (await discoverResources(client)).find(isWanted);
  if (found !== undefined) return found;
  const names = RESOURCES.map((it) => it.resource).join(", ");
  throw new TriremeError("NotFound", `the server doesn't have a resource type "${word}"; resource types: ${names}`);
}

function pathOf(resource: Named, name: string | undefined, options: GetOptions): string {
  const prefix = resource.group === "" ? `/api/${resource.version}` : `/apis/${resource.group}/${resource.version}`;
  const isClusterWide = !resource.namespaced || options.allNamespaces === true;
  const scope = isClusterWide ? "" : `/namespaces/${encodeURIComponent(options.namespace)}`;
  const one = name === undefined ? "" : `/${encodeURIComponent(name)}`;
  const query = options.selector === undefined ? "" : `?labelSelector=${encodeURIComponent(options.selector)}`;
  return `${prefix}${scope}/${resource.resource}${one}${query}`;
}

interface Table {
  readonly columnDefinitions: readonly { readonly name: string; readonly priority?: number }[];
  readonly rows?: readonly { readonly cells: readonly (string | number | null)[] }[];
}

function render(response: unknown, output: string | undefined): string {
  if (output === "json") return `${JSON.stringify(response, null, 2)}\n`;
  if (output === "yaml") return stringify(response);
  if (output !== undefined && output !== "wide") {
    throw new TriremeError("BadRequest", `-o ${output}: must be json, yaml or wide`);
  }
  const { columnDefinitions, rows = [] } = response as Table;
  const shown = columnDefinitions.flatMap((it, i) => ((it.priority ?? 0) === 0 || output === "wide" ? [i] : []));
  if (rows.length === 0) return "no objects found\n";
  const head = shown.map((i) => (columnDefinitions[i]?.name ?? "").toUpperCase());
  const lines = [head, ...rows.map((row) => shown.map((i) => String(row.cells[i] ?? "")))];
  return formatTable(lines);
}
