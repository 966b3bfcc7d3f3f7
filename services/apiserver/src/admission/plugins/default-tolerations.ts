import type { Pod, Toleration } from "@trireme/api";
import { isMember } from "@trireme/contracts";
import { type AdmissionPlugin, isCore } from "../plugin.ts";

/** Much shorter than Kubernetes' 300 s, which leaves pods bound to a dead node for five minutes. */
const DEFAULT_TOLERATION_SECONDS = 5;

const TAINTS = ["node.kubernetes.io/not-ready", "node.kubernetes.io/unreachable"];

/**
 * Adds default not-ready and unreachable tolerations to pods that do not already tolerate these taints. Also applies to
 * updates, which may replace the list with that of a manifest.
 */
export const defaultTolerationSeconds: AdmissionPlugin = {
  name: "DefaultTolerationSeconds",
  appliesTo: ({ resource, subresource }) => isCore(resource, "pods") && subresource === undefined,
  mutate({ object }) {
    const pod = object as Pod;
    const own = pod.spec.tolerations ?? [];
    const defaults = TAINTS.filter((taint) => !own.some((one) => tolerates(one, taint))).map((key): Toleration => ({
      key,
      operator: "Exists",
      effect: "NoExecute",
      // A member cannot leave its node, so an eviction would only stop a database that may still work.
      ...(!isMember(pod) && { tolerationSeconds: DEFAULT_TOLERATION_SECONDS }),
    }));
    return { ...pod, spec: { ...pod.spec, tolerations: [...own, ...defaults] } };
  },
};

function tolerates({ key = "", effect = "", operator }: Toleration, taint: string): boolean {
  if (effect !== "" && effect !== "NoExecute") return false;
  return key === taint || (key === "" && operator === "Exists");
}
