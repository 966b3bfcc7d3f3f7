import { dnsLabel } from "@trireme/compose";
import type { Command } from "commander";
import { cliError } from "../../shared/errors/problem.ts";
import { type Scope, type Selection, createScope } from "../../kubectl/objects/scope.ts";
import { type AccessOptions, withAccess, withClient } from "./access-options.ts";

export type ScopeOptions = AccessOptions & Selection;

/** Adds `-n` and the options of {@link withAccess}; on request also `-A` and `-l`. */
export function withScope(command: Command, { all = false, selector = false } = {}): Command {
  command.option("-n, --namespace <name>", "namespace or compose project", flagValue);
  // Accept Compose's --project-name as an alias of -n, unless the command already defines that option.
  if (!command.options.some(({ long }) => long === "--project-name")) {
    const short = command.options.some((option) => option.short === "-p") || command.name() === "run" ? "" : "-p, ";
    command
      .option(`${short}--project-name <name>`, "same as -n")
      .on("option:project-name", (name: string) => command.setOptionValue("namespace", namespaceOf(name)));
  }
  if (all) command.option("-A, --all-namespaces", "in all namespaces");
  if (selector) command.option("-l, --selector <labels>", "only objects with these labels, e.g. app=hello", flagValue);
  return withAccess(command);
}

/** Runs `work` in the selected cluster and namespaces. */
export function inScope<T>(options: ScopeOptions, work: (scope: Scope) => Promise<T>): Promise<T> {
  return withClient(options, (access) => work(createScope(access, options)));
}

/** Returns the namespace of the project that `-p` names. */
export const namespaceOf = (projectName: string): string => dnsLabel(flagValue(projectName));

/** Accepts `-n=shop` as kubectl does. Rejects empty values, so that an unset shell variable does not select all objects. */
function flagValue(text: string): string {
  const value = text.replace(/^=/, "").trim();
  if (value === "") throw cliError("usage", "the values of -n, -p and -l must not be empty");
  return value;
}
