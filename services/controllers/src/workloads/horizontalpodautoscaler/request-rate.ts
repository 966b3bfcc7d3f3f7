/** The metric for the requests that Ingresses route to a Service. It comes from the nodes' samples, not from an adapter. */
import { type MetricSpec, findCondition } from "@trireme/api";
import type { UsageCache } from "@trireme/bus";
import { REQUESTS_PER_SECOND, backendServices, managedIngresses } from "@trireme/contracts";
import type { ControllerContext } from "../../shared/context.ts";
import type { Reading } from "./custom-metrics.ts";

type Caches = ControllerContext["caches"];

/** Returns the name of the Service whose requests a metric refers to, or undefined for any other metric. */
export function requestedService({ object }: MetricSpec): string | undefined {
  if (object?.metric.name !== REQUESTS_PER_SECOND || object.metric.selector !== undefined) return undefined;
  const { apiVersion, kind, name } = object.describedObject;
  return kind === "Service" && (apiVersion || "v1") === "v1" ? name : undefined;
}

/** Returns undefined if none of the Ingresses that the nodes serve names the Service. */
export function readRequestRate(
  caches: Caches,
  usage: UsageCache,
  namespace: string,
  name: string,
): Reading | undefined {
  const ingresses = managedIngresses(caches.ingresses.list(namespace), caches.ingressClasses.list());
  if (!ingresses.some((ingress) => backendServices(ingress).includes(name))) return undefined;
  const { requests = 0, windowMs = 1 } = usage.traffic(namespace, name) ?? {};
  const samples = [{ name, milli: Math.round((requests * 1e6) / windowMs) }];
  const ready = caches.nodes.list().filter(({ status }) => findCondition(status, "Ready", "True") !== undefined);
  const missing = ready.filter(({ metadata }) => !usage.hasTrafficOf(metadata.name, namespace));
  if (missing.length === ready.length && requests === 0) return { error: "no node reports its requests" };
  return missing.length === 0 ? { samples } : { samples, incomplete: "some nodes do not report their requests" };
}
