import { HOSTNAME_LABEL } from "@trireme/api";
import { type Context, type Service, assign } from "./context.ts";
import { architectureOf } from "./images.ts";

const NODE_LABELS = new Map([
  ["node.hostname", HOSTNAME_LABEL],
  ["node.platform.os", "kubernetes.io/os"],
  ["node.platform.arch", "kubernetes.io/arch"],
]);

const labelOf = (attribute: string): string | undefined =>
  NODE_LABELS.get(attribute) ?? /^node\.labels\.(.+)/.exec(attribute)?.[1];

export function convertPlacement(context: Context, { note, pod, source }: Service): void {
  const labelSelector = { matchLabels: context.selector(pod) };
  const matchExpressions = source.list("deploy.placement.constraints").flatMap((item) => {
    const [, attribute = "", operator, value = ""] =
      /^\s*([^\s=!]+)\s*(==?|!=)\s*(\S+)\s*$/.exec(item.text) ?? item.invalid("ATTRIBUTE==VALUE or ATTRIBUTE!=VALUE");
    const key = labelOf(attribute);
    const values = [attribute === "node.platform.arch" ? architectureOf(value) : value];
    if (key !== undefined) return { key, operator: operator === "!=" ? "NotIn" : "In", values };
    note("deploy.placement.constraints", "ignored", `nodes have no label for ${attribute}`, item);
    return [];
  });
  if (matchExpressions.length > 0) {
    (pod.spec.affinity ??= {}).nodeAffinity = {
      requiredDuringSchedulingIgnoredDuringExecution: { nodeSelectorTerms: [{ matchExpressions }] },
    };
  }

  const topologySpreadConstraints = source.list("deploy.placement.preferences").map((item) => {
    const spread = item.require("spread");
    return {
      topologyKey: labelOf(spread.text) ?? HOSTNAME_LABEL,
      maxSkew: 1,
      whenUnsatisfiable: "ScheduleAnyway",
      labelSelector,
    };
  });
  assign(pod.spec, { topologySpreadConstraints });

  const perNode = source.given("deploy.placement.max_replicas_per_node")?.integer() ?? 0;
  if (perNode > 1)
    note("deploy.placement.max_replicas_per_node", "ignored", "anti-affinity can only express a limit of 1");
  if (perNode === 1) {
    (pod.spec.affinity ??= {}).podAntiAffinity = {
      requiredDuringSchedulingIgnoredDuringExecution: [{ labelSelector, topologyKey: HOSTNAME_LABEL }],
    };
  }
}
