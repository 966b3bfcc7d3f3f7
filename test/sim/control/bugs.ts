import type { Bug } from "../bugs.ts";
import type { ProfileName } from "./profiles.ts";

const PODS = "controllers/src/workloads/pod-controller.ts";
const NODE = "controllers/src/cluster/node/decide.ts";
const FENCING = "controllers/src/cluster/node/fencing.ts";
const ATTACH = "controllers/src/storage/attachment/decide.ts";
const FAILOVER = "controllers/src/shared/failover.ts";
const GARBAGE = "controllers/src/cluster/garbage/controller.ts";

function bug(name: string, profile: ProfileName, file: string, from: string, to: string): Bug<ProfileName> {
  return { name, profile, changes: [{ file, from, to }] };
}

/** Every bug that the simulation must be able to find. */
export const BUGS: readonly Bug<ProfileName>[] = [
  bug("ignore expectations", "stalls", PODS, "!this.expectations.met(key, isGone)", "false"),
  bug("assume that a creation without a response failed", "requests", PODS, "this.freshness.require(", "void ("),
  bug("wait for a deletion that never arrived", "requests", PODS, "this.expectations.deletionFailed(key, uid);", ""),
  bug("delete pods on a stale cache", "stalls", PODS, "!this.mayDestroy(owner)", "false"),
  bug(
    "evict for a stale taint",
    "stalls",
    "controllers/src/cluster/node/controller.ts",
    "if (deletes &&",
    "if (false &&",
  ),
  bug("replace a pod before it is fenced", "stalls", NODE, "msUntilFenced <= 0", "true"),
  bug("ignore the announced fencing period", "stalls", FENCING, "fencingPeriodOf(node)", "12_000"),
  bug("replace a pod that its agent does not fence", "stalls", NODE, 'announced.includes(metadata.uid ?? "")', "true"),
  bug("trust every detach", "stalls", "contracts/src/volumes/access.ts", "CLOUD_DISKS.has(csi.driver)", "true"),
  bug("trust the kill of a writer", "stalls", NODE, 'volumeFence(pod) !== "impossible"', "true"),
  bug("take the removal of a node for a power-off", "stalls", NODE, 'volumeFence(pod) ?? "complete"', '"complete"'),
  bug("remove a pod before its detach", "stalls", FAILOVER, "return isAttached ?", "return false ?"),
  bug(
    "detach from a pod that is not evicted",
    "stalls",
    ATTACH,
    "Detach || pod.metadata.deletionTimestamp === undefined",
    "Detach",
  ),
  bug("attach to a node with a stale mount", "stalls", ATTACH, "if (isMounted)", "if (false)"),
  bug("schedule a second writer", "stalls", "scheduling/src/volume-filters.ts", "!isSingleWriter(volume)", "true"),
  bug("finish orphaning on a stale cache", "stalls", GARBAGE, "if (endsOrphaning &&", "if (false &&"),
  bug("collect without a version precondition", "stalls", GARBAGE, ", resourceVersion: resourceVersion! }", " }"),
  bug(
    "write without a fence after the term",
    "failovers",
    "controller/src/leadership.ts",
    "return this.lastFence;",
    "return this.election.fence();",
  ),
  bug(
    "ignore a gap in the stream",
    "events",
    "controller/src/informer-core.ts",
    'case "gap":',
    'case "gap": this.position = message; return NO_OUTPUT;',
  ),
  bug(
    "keep the endpoints of removed pods",
    "mixed",
    "controllers/src/network/service-pods.ts",
    'type === "modified" && endpointFields',
    "old !== undefined && endpointFields",
  ),
  bug("do not assume scheduled pods", "stalls", "scheduler/src/core.ts", "cluster.assume(pod, result.node);", ""),
  bug(
    "surge by one more pod",
    "mixed",
    "controllers/src/workloads/deployment/rolling.ts",
    "const surge = desired +",
    "const surge = 1 + desired +",
  ),
  bug(
    "evict despite an exhausted budget",
    "stalls",
    "apiserver/src/registry/eviction.ts",
    "disruptionsAllowed <= 0",
    "false",
  ),
];
