import { dnsLabel, isReservedName } from "@trireme/compose";
import { InvalidArgumentError } from "commander";

/** Parses an option that names a project. */
export function projectName(text: string): string {
  if (!/[a-z\d]/i.test(text)) throw new InvalidArgumentError("must be the name of a project");
  // `default` contains the Service of the API.
  if (isReservedName(dnsLabel(text)) || dnsLabel(text) === "default")
    throw new InvalidArgumentError("this namespace belongs to the cluster");
  return dnsLabel(text);
}
