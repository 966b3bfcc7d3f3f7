import {
  COMPONENTSTATUSES,
  COMPUTED_RESOURCES,
  type ContainerMetrics,
  type KubeObject,
  NODES,
  NODE_METRICS,
  type NodeMetrics,
  PODS,
  type Pod,
  type PodMetrics,
  Quantity,
  type Resource,
  apiVersionOf,
  formatTime,
  notFound,
  tableFor,
} from "@trireme/api";
import type { UsageCache, Usage } from "@trireme/bus";
import type { ListOptions, Target } from "../request/request.ts";
import { componentStatuses } from "../registry/component-statuses.ts";
import type { Lists } from "../registry/lists.ts";
import type { Exchange } from "./exchange.ts";
import type { Format } from "./negotiation.ts";
import { encodeItem } from "./encoding.ts";
import { includeOf, partialOf, sendEncoded, sendListParts } from "./rendering.ts";

/**
 * Serves the computed resources: ComponentStatuses, and metrics.k8s.io from the newest usage samples. Nodes and pods
 * without a recent sample are left out.
 */
export class ResourceMetrics {
  private readonly lists: Lists;
  private readonly samples: UsageCache;

  constructor(lists: Lists, samples: UsageCache) {
    this.lists = lists;
    this.samples = samples;
  }

  /** Whether a resource is computed per request rather than stored. */
  serves(resource: Resource): boolean {
    return COMPUTED_RESOURCES.includes(resource);
  }

  async serve(exchange: Exchange, target: Target, options: ListOptions, format: Format, nowMs: number): Promise<void> {
    const { resource, name } = target;
    const { labelSelector, fieldSelector } = options;
    const selection =
      name === undefined ? { labelSelector, fieldSelector } : { fieldSelector: `metadata.name=${name}` };
    const items =
      resource === COMPONENTSTATUSES
        ? await componentStatuses(this.lists, selection, nowMs)
        : await this.measured(resource, target.namespace, selection);
    if (name !== undefined && items.length === 0) throw notFound(resource, name);
    if (format.as === "Table") {
      const include = { now: nowMs, includeObject: includeOf(exchange.query) };
      sendEncoded(exchange, 200, { ...tableFor(resource, items, include), apiVersion: format.apiVersion }, format);
      return;
    }
    const isPartial = format.as !== undefined;
    const render = (item: KubeObject): KubeObject => (isPartial ? partialOf(item, format) : item);
    if (name !== undefined) {
      sendEncoded(exchange, 200, render(items[0]!), format);
      return;
    }
    const kind = isPartial ? "PartialObjectMetadataList" : `${resource.kind}List`;
    const head = { kind, apiVersion: isPartial ? format.apiVersion : apiVersionOf(resource), metadata: {} };
    const renderItem = (item: KubeObject): Buffer[] => [encodeItem(render(item), format.encoding)];
    await sendListParts(exchange, format, { head, field: "items", items, render: renderItem });
  }

  /** Returns the metrics of the selected nodes or pods. */
  private async measured(resource: Resource, namespace: string | undefined, of: ListOptions): Promise<KubeObject[]> {
    const isOfNodes = resource.resource === NODE_METRICS.resource;
    const kind: Resource = isOfNodes ? NODES : PODS;
    const { items } = await this.lists.list(kind, namespace, { ...of, resourceVersion: "0" });
    return items.flatMap(({ object }) => {
      const metrics = isOfNodes ? this.ofNode(object) : this.ofPod(object as Pod);
      return metrics === undefined ? [] : [metrics as KubeObject];
    });
  }

  private ofNode({ metadata }: KubeObject): NodeMetrics | undefined {
    const sample = this.samples.node(metadata.name);
    if (sample === undefined) return undefined;
    return { kind: "NodeMetrics", ...headOf(metadata, sample), usage: usageOf(sample) };
  }

  private ofPod({ metadata, spec }: Pod): PodMetrics | undefined {
    if (spec.nodeName === undefined) return undefined;
    const measured = this.samples.pod(spec.nodeName, metadata.namespace ?? "", metadata.name);
    if (measured === undefined) return undefined;
    const containers = Object.entries(measured.containers).map(([name, usage]): ContainerMetrics => ({
      name,
      usage: usageOf(usage),
    }));
    return { kind: "PodMetrics", ...headOf(metadata, measured), containers };
  }
}

function headOf(
  { name, namespace, labels }: KubeObject["metadata"],
  { atMs, windowMs }: { readonly atMs: number; readonly windowMs: number },
): Pick<NodeMetrics, "apiVersion" | "metadata" | "timestamp" | "window"> {
  return {
    apiVersion: "metrics.k8s.io/v1beta1",
    metadata: {
      name,
      ...(namespace === undefined ? {} : { namespace }),
      ...(labels === undefined ? {} : { labels }),
      creationTimestamp: formatTime(atMs),
    },
    timestamp: formatTime(atMs),
    window: `${windowMs / 1000}s`,
  };
}

function usageOf({ cpuMillis, memoryBytes }: Usage): Record<string, string> {
  return {
    cpu: Quantity.ofMilli(cpuMillis).toString(),
    memory: `${Math.ceil(memoryBytes / 1024)}Ki`,
  };
}
