import type { DaemonSet, KubeObject, ReplicationController } from "@trireme/api";
import { deepEqual } from "../equality.ts";
import { checkHostPorts } from "./host-ports.ts";
import { type Strategy, fieldAt } from "./strategy.ts";

/** Returns the strategy of a kind with a pod template. */
export function workload<T extends KubeObject>(templatePath = ["spec", "template"]): Strategy<T> {
  return { hasGeneration: true, templatePath, beforeWrite: checkHostPorts([...templatePath, "spec"]) };
}

const fields = { "status.replicas": fieldAt("status.replicas", "0") };

export const replicaSets: Strategy = { ...workload(), fields };

export const replicationControllers: Strategy<ReplicationController> = {
  ...workload(),
  fields,
  scaleSelector: ({ spec }) => spec?.selector && { matchLabels: spec.selector },
  orphansByDefault: true,
};

/** Counts the changes of a DaemonSet's pod template. */
const TEMPLATE_GENERATION = "deprecated.daemonset.template.generation";

export const daemonSets: Strategy<DaemonSet> = {
  ...workload(),
  prepareForCreate: (set) => withTemplateGeneration(set, 1),
  ownedByCreator: (set) => withTemplateGeneration(set, 1),
  prepareForUpdate(set, old) {
    const generation = Number(old.metadata.annotations?.[TEMPLATE_GENERATION]) || 0;
    const isSame = deepEqual(set.spec.template, old.spec.template);
    return isSame && generation === 0 ? set : withTemplateGeneration(set, generation + (isSame ? 0 : 1));
  },
};

function withTemplateGeneration(set: DaemonSet, generation: number): DaemonSet {
  const annotations = { ...set.metadata.annotations, [TEMPLATE_GENERATION]: String(generation) };
  return { ...set, metadata: { ...set.metadata, annotations } };
}
