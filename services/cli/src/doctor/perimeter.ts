import { parseIpv4Range } from "@trireme/extensions";
import { MEMBER_FILES, PERIMETER_TABLE, readTrustedSources, tryTool } from "@trireme/machine";
import { type CheckResult, ok, warn } from "./result.ts";

export interface PerimeterFact {
  /** Whether the table is in the kernel. */
  readonly isLoaded: boolean;
  /** The entries of the owner's file. */
  readonly trusted: readonly string[];
}

export async function readPerimeter(dir: string): Promise<PerimeterFact> {
  return { isLoaded: await tryTool("nft", [`list table ${PERIMETER_TABLE}`]), trusted: readTrustedSources(dir) };
}

/** Checks that the cluster's ports are closed to non-members. Pure. */
export function checkPerimeter(fact: PerimeterFact | undefined): CheckResult[] {
  if (fact === undefined) return [];
  if (!fact.isLoaded) {
    const remedy = "run the machine as root with nft, and see agent.log or the supervisor's log";
    return [warn("perimeter", "the cluster's ports are open to the network", remedy)];
  }
  const invalid = fact.trusted.filter((entry) => parseIpv4Range(entry) === undefined);
  if (invalid.length > 0) {
    const message = `invalid entries of ${MEMBER_FILES.trusted} are ignored: ${invalid.join(", ")}`;
    return [warn("perimeter", message, "write IPv4 addresses or CIDRs")];
  }
  return [ok("perimeter", `the cluster's ports admit only ${["members", ...fact.trusted].join(", ")}`)];
}
