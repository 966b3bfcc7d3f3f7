import { type KubeObject, type LabelSelector, type Pod, isNodeReady, labelSelectorMatches } from "@trireme/api";
import type { NetworkCheck } from "@trireme/contracts";
import type { Diagnosis } from "./diagnosis.ts";
import { type Facts, named } from "./facts.ts";

/** Returns the ready nodes on whose network an object depends: those of its running pods, or the node itself. */
export function nodesToCheck(facts: Facts, kind: string, object: KubeObject): string[] {
  if (kind === "Node") return isNodeReady(object) ? [object.metadata.name] : [];
  const pods = kind === "Pod" ? [object as Pod] : selectedPods(facts, kind, object);
  const running = pods.filter(({ spec, status }) => status?.phase === "Running" && !spec.hostNetwork);
  const nodes = running.flatMap(({ spec }) => named(facts.nodes, spec.nodeName) ?? []).filter(isNodeReady);
  return [...new Set(nodes.map(({ metadata }) => metadata.name))].toSorted();
}

function selectedPods(facts: Facts, kind: string, object: KubeObject): readonly Pod[] {
  const { selector = {} } = (object as { spec?: { selector?: object } }).spec ?? {};
  if (Object.keys(selector).length === 0) return [];
  const isPlain = kind === "Service" || kind === "ReplicationController";
  const labels = (isPlain ? { matchLabels: selector } : selector) as LabelSelector;
  return facts.pods?.filter(({ metadata }) => labelSelectorMatches(labels, metadata.labels ?? {})) ?? [];
}

/** Adds the failed network checks of an object's nodes to its diagnosis, which is then never healthy. */
export function withNetwork(diagnosis: Diagnosis, checks: ReadonlyMap<string, NetworkCheck>): Diagnosis {
  const causes = [...checks].flatMap(([node, { paths, droppedBy }]): Diagnosis[] => {
    const failed = paths.filter(({ status }) => status === "failed");
    if (failed.length === 0) return [];
    const details = [
      ...failed.map(({ path, message }) => `${path}: ${message}`),
      ...droppedBy.map(
        ({ family, table, chain }) => `packets are dropped in chain ${chain} of table ${family} ${table}`,
      ),
    ];
    const fixes = [{ description: `Get the fix, on the machine of ${node}`, command: "tri doctor" }];
    return [{ object: `node/${node}`, healthy: false, message: "fails its network check", details, causes: [], fixes }];
  });
  if (causes.length === 0) return diagnosis;
  const message = diagnosis.healthy ? `${diagnosis.message}, but its network does not work` : diagnosis.message;
  return { ...diagnosis, healthy: false, message, causes: [...diagnosis.causes, ...causes] };
}
