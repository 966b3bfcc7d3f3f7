import { parseIpv4Range } from "@trireme/api";
import { ALLOW_LIST_FILES, PERIMETER_TABLE, readAllowList, readTrustedSources, tryTool } from "@trireme/machine";
import { type CheckResult, ok, warn } from "./result.ts";

export interface PerimeterFact {
  /** Whether the table is in the kernel. */
  readonly isLoaded: boolean;
  /** The entries of the owner's file. */
  readonly trusted: readonly string[];
  readonly metricsClients?: readonly string[];
  readonly routedNetworks?: readonly string[];
}

export async function readPerimeter(dir: string): Promise<PerimeterFact> {
  const { metricsClients, routedNetworks } = readAllowList(dir);
  const isLoaded = await tryTool("nft", [`list table ${PERIMETER_TABLE}`]);
  return { isLoaded, trusted: readTrustedSources(dir), metricsClients, routedNetworks };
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
    const message = `invalid entries of ${ALLOW_LIST_FILES.trusted} are ignored: ${invalid.join(", ")}`;
    return [warn("perimeter", message, "write IPv4 addresses or CIDRs")];
  }
  const { metricsClients = [], routedNetworks = [], trusted } = fact;
  const clauses = [`the cluster's ports admit ${["its machines", ...trusted].join(", ")}`];
  if (metricsClients.length > 0) clauses.push(`the metrics ports also ${metricsClients.join(", ")}`);
  if (routedNetworks.length > 0) clauses.push(`nodes route ${routedNetworks.join(", ")} for anyone`);
  return [ok("perimeter", clauses.join("; "))];
}
