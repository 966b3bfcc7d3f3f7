import { existsSync } from "node:fs";
import type { Command } from "commander";
import type { Delegated } from "../lab/docker/delegate.ts";
import { cliError } from "../shared/errors/problem.ts";
import { commandPath } from "./conventions.ts";

type Options = Readonly<Record<string, string | undefined>>;
type Rule = (operands: readonly string[], options: Options) => Omit<Delegated, "args"> | undefined;

const refuse = (message: string, fix: string) => (): never => {
  throw cliError("usage", message, { place: "driver docker", fix });
};

/**
 * The commands that need the processes, files or network of a local cluster. All others use only its API. A rule
 * returns undefined if the arguments select something else.
 */
const RULES: Readonly<Record<string, Rule>> = {
  "tri status": () => ({}),
  "tri doctor": (_, { role }) => (role === undefined ? {} : undefined),
  "tri cluster kubeconfig": (_, { renew }) => (renew === undefined ? undefined : { changesCluster: true }),
  "tri cluster reboot": (_, { via }) => (via === undefined ? { changesCluster: true, isInteractive: true } : undefined),
  "tri local *": () => ({}),
  "tri local up": () => undefined,
  "tri local down": () => undefined,
  "tri local add": () => ({ changesCluster: true }),
  "tri local exec": () => ({ isInteractive: true }),
  "tri image load": (paths) => ({ paths }),
  "tri cluster backup": (paths) => ({ paths, creates: true }),
  "tri backup enable": (repository) => ({ paths: repository.filter((one) => !one.includes(":")) }),
  "tri backup disable": () => ({}),
  "tri cluster backup recovery-key": (_, { toAge }) => (toAge === undefined ? {} : undefined),
  "tri cluster restore": (file, { name, recoveryKeyFile }) =>
    name === undefined
      ? {
          paths: [...file, recoveryKeyFile!].filter((one) => one !== "-" && !one.startsWith("s3:")),
          isInteractive: true,
          changesCluster: true,
        }
      : undefined,
  "tri cluster certs rotate authorities": () => ({ changesCluster: true }),
  "tri server recover": (_, { cluster }) => (cluster === undefined ? undefined : {}),
  "tri upgrade": refuse("a cluster in Docker has no rolling upgrade", "`tri up` restarts it with the current programs"),
  "tri dev profile": refuse("the processes are in a container", "profile a cluster with the driver native"),
};

/** Runs a command in the container of its cluster if it belongs there, and then returns its exit code. */
export async function runInDocker(command: Command, args: readonly string[]): Promise<number | undefined> {
  const path = commandPath(command);
  const rule = RULES[path] ?? RULES[path.replace(/\S+$/, "*")];
  const options = command.optsWithGlobals<Options>();
  if (rule === undefined || (options.context ?? options.kubeconfig) !== undefined) return undefined;
  const isGiven = (key: string): boolean => command.getOptionValueSourceWithGlobals(key) === "cli";
  const isOfMachine = isGiven("dataDir") || (path !== "tri status" && existsSync(`${options.dataDir}/host.json`));
  if (isOfMachine && !isGiven("cluster")) return undefined;
  const plan = (await import("../lab/local/state.ts")).findCluster(options.cluster ?? "local");
  if (plan?.shape.driver !== "docker") return undefined;
  const isImplicit = (path === "tri status" || path === "tri cluster reboot") && options.cluster === undefined;
  if (isImplicit && (await import("./options/target.ts")).prefersOtherContext()) return undefined;
  const needs = rule(command.args, options);
  // Without this option, doctor would check whether the container suits a server.
  const selection = path === "tri doctor" ? ["--cluster", plan.name] : [];
  return (
    needs && (await import("../lab/docker/delegate.ts")).delegate(plan, { ...needs, args: [...args, ...selection] })
  );
}
