/** The metrics of the requests for a Service. They come from the nodes' samples, not from an adapter. */
import { type MetricSpec, findCondition } from "@trireme/api";
import type { Demand, Means, UsageCache } from "@trireme/bus";
import {
  CONCURRENT_REQUESTS,
  HTTP_PORT,
  REQUESTS_PER_SECOND,
  backendServices,
  managedIngresses,
} from "@trireme/contracts";
import type { ControllerContext } from "../../shared/context.ts";
import type { Reading } from "./reading.ts";

type Caches = ControllerContext["caches"];

const ZERO: Means = { latest: 0, recent: 0, long: 0 };
const IDLE: Demand = { arrivals: ZERO, answers: ZERO, open: ZERO };

/** The part of a Service's demand that a metric refers to. */
export interface RequestMetric {
  readonly service: string;
  readonly figure: "arrivals" | "open";
}

const FIGURES = new Map<string, RequestMetric["figure"]>([
  [REQUESTS_PER_SECOND, "arrivals"],
  [CONCURRENT_REQUESTS, "open"],
]);

/** Returns undefined for any other metric. */
export function requestMetricOf({ object }: MetricSpec): RequestMetric | undefined {
  if (object === undefined || object.metric.selector !== undefined) return undefined;
  const { apiVersion, kind, name } = object.describedObject;
  const figure = FIGURES.get(object.metric.name);
  return figure && kind === "Service" && (apiVersion || "v1") === "v1" ? { service: name, figure } : undefined;
}

/** Returns undefined if the nodes' proxies do not count the requests of the Service. */
export function readRequests(
  caches: Caches,
  usage: UsageCache,
  namespace: string,
  metric: RequestMetric,
): Reading | undefined {
  if (!isCounted(caches, namespace, metric.service)) return undefined;
  const ready = caches.nodes.list().filter(({ status }) => findCondition(status, "Ready", "True") !== undefined);
  const reporting = ready.filter(({ metadata }) => usage.hasTrafficOf(metadata.name, namespace));
  return readingOf(metric, usage.demand(namespace, metric.service), reporting.length, ready.length);
}

/** Converts the demand that `reporting` of the `ready` nodes have measured. Its sample is the mean of the long window. */
export function readingOf(
  { service, figure }: RequestMetric,
  measured: Demand | undefined,
  reporting: number,
  ready: number,
): Reading {
  if (reporting === 0 && measured === undefined) return { error: "no node reports its requests" };
  const demand = measured ?? IDLE;
  const samples = [{ name: service, milli: Math.round(demand[figure].long * 1000) }];
  return { samples, demand, ...(reporting < ready && { incomplete: "some nodes do not report their requests" }) };
}

function isCounted(caches: Caches, namespace: string, name: string): boolean {
  if (caches.services.get(namespace, name)?.metadata.annotations?.[HTTP_PORT] !== undefined) return true;
  const ingresses = managedIngresses(caches.ingresses.list(namespace), caches.ingressClasses.list());
  return ingresses.some((ingress) => backendServices(ingress).includes(name));
}
