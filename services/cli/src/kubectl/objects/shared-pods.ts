/** Compose services that run in the pods of another, because of `network_mode: service:NAME`. */
import { podTemplateOf } from "@trireme/api";
import { type CliError, cliError } from "../../shared/errors/problem.ts";
import { printNote } from "./output.ts";
import { type Target, joinedServices } from "./resolve.ts";

export function sharedPodError(verb: string, service: string, owner: string, fix: string): CliError {
  const reason = `with \`network_mode: service:${owner}\`, it is a container in the pods of ${owner}`;
  return cliError("usage", `${service} cannot ${verb} alone: ${reason}`, { fix });
}

/**
 * Returns the targets of a command that acts on whole pods, and prints the other services that it affects. Throws if a
 * service is named without the owner of its pods.
 */
export function wholePods(verb: "restart" | "scale" | "stop", targets: readonly Target[]): Target[] {
  const owners = targets.filter(({ owner }) => owner === undefined);
  for (const { object, owner } of targets) {
    if (owner === undefined || owners.some((one) => one.object.metadata.uid === owner.object.metadata.uid)) continue;
    const { name } = owner.object.metadata;
    const fix = `\`tri ${verb} ${name}${verb === "scale" ? "=COUNT" : ""}\` ${verb}s both`;
    throw sharedPodError(verb, object.metadata.name, name, fix);
  }
  for (const { object, container } of owners.filter((one) => one.container !== undefined)) {
    for (const name of joinedServices(podTemplateOf(object)))
      printNote(`${name} ${verb}s with ${container}, whose pods it shares`);
  }
  return owners;
}
