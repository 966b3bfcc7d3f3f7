import type { Clock } from "@trireme/base";
import type { Registry } from "@trireme/telemetry";
import type { Bus } from "./bus.ts";
import { listen } from "./listen.ts";
import {
  type Demand,
  type Means,
  type PodUsage,
  RECENT_MS,
  type Sample,
  type Traffic,
  commonestPaths,
  sampleCodec,
} from "./messages.ts";
import { hasAllTraffic, servicesOf } from "./sample-size.ts";
import { ALL, nodeOfSubject } from "./subjects.ts";

/** How long a sample stays valid: about seven sampling intervals. */
export const SAMPLE_TTL_MS = 15_000;

/** Maximum number of cached nodes, above the size of any supported cluster. */
const MAX_NODES = 5_000;

interface Entry {
  readonly sample: Sample;
  readonly receivedMs: number;
}

/** Caches the latest usage sample of each node. Expiry is based on the local time of receipt. */
export class UsageCache {
  private readonly clock: Clock;
  private readonly newest = new Map<string, Entry>();
  /** The entries of `newest` that have traffic or demand for a Service. */
  private readonly byService = new Map<string, Set<Entry>>();

  constructor(clock: Clock) {
    this.clock = clock;
  }

  /** Subscribes to the samples of all nodes. Returns a function that unsubscribes. */
  subscribe(bus: Bus, registry?: Registry): () => void {
    const options = registry === undefined ? {} : { registry };
    const subscription = listen(
      bus,
      ALL.samples,
      sampleCodec,
      (sample, subject) => {
        // The server authorizes the subject, not the payload: drop samples that name another node.
        if (sample.node === nodeOfSubject(subject)) this.set(sample);
      },
      options,
    );
    return () => subscription.unsubscribe();
  }

  /** Stores a sample in place of the node's previous one. */
  set(sample: Sample): void {
    const { node } = sample;
    if (!this.newest.has(node) && this.newest.size >= MAX_NODES) this.evictExpired();
    if (!this.newest.has(node) && this.newest.size >= MAX_NODES) return;
    const entry = { sample, receivedMs: this.clock.monotonic() };
    this.remove(node);
    this.newest.set(node, entry);
    for (const key of servicesOf(sample)) {
      this.byService.set(key, (this.byService.get(key) ?? new Set<Entry>()).add(entry));
    }
  }

  /** Returns the node's latest sample unless it has expired. */
  node(name: string): Sample | undefined {
    const entry = this.newest.get(name);
    if (entry === undefined) return undefined;
    if (this.isFresh(entry)) return entry.sample;
    this.remove(name);
    return undefined;
  }

  /** Returns the usage of a pod as reported by its node, with the node's timestamp. */
  pod(node: string, namespace: string, name: string): (PodUsage & { readonly atMs: number }) | undefined {
    const sample = this.node(node);
    const key = `${namespace}/${name}`;
    if (sample === undefined || !Object.hasOwn(sample.pods, key)) return undefined;
    return { ...sample.pods[key]!, atMs: sample.atMs };
  }

  /** Returns the requests for a Service through all nodes, or undefined if there were none. */
  traffic(namespace: string, service: string): Traffic | undefined {
    let requests = 0;
    let errors = 0;
    let totalMs = 0;
    let perMs = 0;
    const oldestMs = this.clock.monotonic() - SAMPLE_TTL_MS;
    const key = `${namespace}/${service}`;
    for (const { receivedMs, sample } of this.byService.get(key) ?? []) {
      const part = sample.traffic?.[key];
      if (part === undefined || receivedMs < oldestMs) continue;
      requests += part.requests;
      errors += part.errors;
      totalMs += part.latencyMs * part.requests;
      perMs += part.requests / part.windowMs;
    }
    if (requests === 0) return undefined;
    // The nodes' windows differ. With this one, `requests / windowMs` is the sum of their rates.
    return { windowMs: Math.round(requests / perMs), requests, errors, latencyMs: totalMs / requests };
  }

  /** Returns the latest part of {@link traffic}. Omits older samples, which successive readings would count twice. */
  recentTraffic(namespace: string, service: string): Traffic["recent"] {
    const key = `${namespace}/${service}`;
    const oldestMs = this.clock.monotonic() - RECENT_MS;
    const parts = [...(this.byService.get(key) ?? [])]
      .filter(({ receivedMs }) => receivedMs > oldestMs)
      .flatMap(({ sample }) => sample.traffic?.[key]?.recent ?? []);
    if (parts.length === 0) return undefined;
    return {
      requests: parts.reduce((sum, { requests }) => sum + requests, 0),
      errors: parts.reduce((sum, { errors }) => sum + errors, 0),
      failingPaths: commonestPaths(parts.flatMap(({ failingPaths }) => failingPaths)),
    };
  }

  /** Returns the sum of the load on a Service through all nodes, or undefined if it is idle. */
  demand(namespace: string, service: string): Demand | undefined {
    const key = `${namespace}/${service}`;
    const parts = [...(this.byService.get(key) ?? [])]
      .filter((entry) => this.isFresh(entry))
      .flatMap(({ sample }) => sample.demand?.[key] ?? []);
    if (parts.length === 0) return undefined;
    const sumOf = (figure: keyof Demand): Means => {
      const over = (window: keyof Means): number => parts.reduce((sum, part) => sum + part[figure][window], 0);
      return { latest: over("latest"), recent: over("recent"), long: over("long") };
    };
    return { arrivals: sumOf("arrivals"), answers: sumOf("answers"), open: sumOf("open") };
  }

  /** Whether {@link traffic} and {@link demand} include all recent requests for a namespace through a node. */
  hasTrafficOf(node: string, namespace: string): boolean {
    const sample = this.node(node);
    return sample !== undefined && hasAllTraffic(sample, namespace);
  }

  private remove(node: string): void {
    const entry = this.newest.get(node);
    if (entry === undefined) return;
    this.newest.delete(node);
    for (const key of servicesOf(entry.sample)) {
      const entries = this.byService.get(key)!;
      entries.delete(entry);
      if (entries.size === 0) this.byService.delete(key);
    }
  }

  private isFresh({ receivedMs }: Entry): boolean {
    return this.clock.monotonic() - receivedMs <= SAMPLE_TTL_MS;
  }

  private evictExpired(): void {
    for (const [name, entry] of this.newest) if (!this.isFresh(entry)) this.remove(name);
  }
}
