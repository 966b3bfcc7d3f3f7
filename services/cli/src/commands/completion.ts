import { existsSync } from "node:fs";
import { RESOURCES } from "@trireme/api";
import { sleep } from "@trireme/base";
import { loadKubeconfig } from "@trireme/client";
import { CLUSTER_SETTINGS } from "@trireme/contracts";
import { Argument, Command } from "commander";
import { type Slot, complete } from "../shared/completion/complete.ts";
import { FILES, SCRIPTS } from "../shared/completion/scripts.ts";
import { CATALOGUE } from "../shared/errors/catalogue.ts";
import { clusterNames, readCluster } from "../lab/local/state.ts";
import { findResource, listWorkloads } from "../kubectl/objects/resolve.ts";
import { listIn } from "../kubectl/objects/scope.ts";
import { kubeconfigFiles } from "./options/access-options.ts";
import { commandPath, withoutAlias } from "./conventions.ts";
import { type ScopeOptions, inScope } from "./options/scope-options.ts";

/** Short, because the shell blocks during a lookup. */
const LOOKUP_TIMEOUT_MS = 5_000;

const SETUP_HELP = `
Set-up:
  bash   add to ~/.bashrc:   source <(tri completion bash)
  zsh    add to ~/.zshrc:    source <(tri completion zsh)
  fish   run once:           tri completion fish > ~/.config/fish/completions/tri.fish`;

/** `completion`, and the hidden command that its scripts run. */
export function completionCommands(createProgram: (args?: readonly string[]) => Promise<Command>): Command[] {
  const script = new Command("completion")
    .description("print the completion script for bash, zsh or fish")
    .addArgument(new Argument("<shell>").choices(Object.keys(SCRIPTS)))
    .addHelpText("after", SETUP_HELP)
    .action((shell: keyof typeof SCRIPTS) => void process.stdout.write(SCRIPTS[shell]));
  const candidates = new Command("__complete").argument("[words...]").action(async (typed: string[]) => {
    const words = [...withoutAlias(typed.slice(0, -1)), ...typed.slice(-1)];
    const program = await createProgram(words.slice(0, -1));
    const lines = await complete(program, words, (slot) =>
      Promise.race([lookUp(slot), sleep(LOOKUP_TIMEOUT_MS).then(() => [])]),
    );
    // Bash inserts candidates unquoted, and the names of some kinds may contain any character.
    for (const line of lines) if (/^[\w.:/=@-]+(?:\t.*)?$/.test(line)) process.stdout.write(`${line}\n`);
  });
  return [script, candidates];
}

/** The resources that arguments and options with these names refer to. */
const RESOURCE_OF: Readonly<Record<string, string>> = {
  "--namespace": "namespaces",
  project: "namespaces",
  "--node": "nodes",
  node: "nodes",
  volume: "persistentvolumeclaims",
};
/** Commands whose first argument is a kind rather than a service. */
const KIND_FIRST = ["tri get", "tri delete"];

async function lookUp(slot: Slot): Promise<readonly string[]> {
  const { name, command } = slot;
  const path = commandPath(command);
  const options = optionsOf(slot);
  const resource = path === "tri node remove" && name === "name" ? "nodes" : RESOURCE_OF[name];
  if (name === "settings") return Object.keys(CLUSTER_SETTINGS);
  // These name machines that have not joined yet.
  if (/^tri cluster (?:create|add|remove|upgrade)$/.test(path) && name !== "--context") return [];
  if (resource !== undefined) return namesOf(resource, options);
  if (name === "--cluster") return clusterNames();
  if (name === "--context") {
    const files = options.kubeconfig === undefined ? kubeconfigFiles() : [options.kubeconfig];
    return [...loadKubeconfig(files.filter(existsSync)).context.keys()];
  }
  if (name === "--output") {
    const { description = "" } = command.options.find(({ long }) => long === name) ?? {};
    return description.match(/\b(?:jsonpath=|(?:table|wide|json|yaml|name)\b)/g) ?? [];
  }
  if (name.startsWith("-") || name === "command") return [];
  if (name === "host") return readCluster(options.cluster ?? "local").hosts.map((host) => host.name);
  if (path === "tri explain") return Object.entries(CATALOGUE).map(([id, { title }]) => `${id}\t${title}`);
  if (path === "tri cp" || path.startsWith("tri volume") || path === "tri image push") return [FILES];
  const isScoped = command.options.some(({ long }) => long === "--namespace") && path !== "tri run";
  return isScoped && /^(?:object|name)s?$/.test(name) ? objectsOf(slot, options) : [];
}

/** Completes `SERVICE`, `POD`, `KIND NAME` and `KIND/NAME`. */
async function objectsOf({ command, prefix, operands: [first] }: Slot, options: ScopeOptions): Promise<string[]> {
  const [kind = "", rest] = prefix.split("/");
  if (rest !== undefined) return (await namesOf(kind, options)).map((name) => `${kind}/${name}`);
  const isKindFirst = KIND_FIRST.includes(commandPath(command));
  const kinds = RESOURCES.map(({ resource }) => resource);
  const aliases = RESOURCES.flatMap(({ singular, shortNames }) => [singular, ...shortNames]);
  if (first !== undefined && (isKindFirst || [...kinds, ...aliases].includes(first))) return namesOf(first, options);
  if (isKindFirst) return kinds;
  const matches = (name: string): boolean => name.startsWith(prefix);
  // Prefer services: pod names share their prefix and would make the completion ambiguous.
  const services = (await inScope(options, listWorkloads)).map(({ object }) => object.metadata.name ?? "");
  if (services.some(matches)) return services;
  const pods = await namesOf("pods", options);
  return pods.some(matches) ? pods : kinds;
}

function namesOf(kind: string, options: ScopeOptions): Promise<string[]> {
  return inScope(options, async (scope) => {
    const objects = await listIn(scope, await findResource(scope.client, kind), {});
    return objects.map(({ metadata }) => metadata.name ?? "");
  });
}

/** Returns the options as the command would receive them: defaults, then the environment, then the command line. */
function optionsOf({ command, options }: Slot): ScopeOptions {
  const values: Record<string, unknown> = {};
  for (const option of command.options) {
    values[option.attributeName()] = process.env[option.envVar ?? ""] ?? option.defaultValue;
  }
  return { dataDir: "", ...values, ...options };
}
