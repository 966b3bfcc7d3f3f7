import type { Clock } from "@trireme/base";
import type { Registry } from "@trireme/telemetry";
import type { Bus } from "./bus.ts";
import { listen } from "./listen.ts";
import { type PodUsage, type Sample, type Traffic, sampleCodec } from "./messages.ts";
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
    this.newest.set(node, { sample, receivedMs: this.clock.monotonic() });
  }

  /** Returns the node's latest sample unless it has expired. */
  node(name: string): Sample | undefined {
    const entry = this.newest.get(name);
    if (entry === undefined) return undefined;
    if (this.isFresh(entry)) return entry.sample;
    this.newest.delete(name);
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
    const key = `${namespace}/${service}`;
    const parts = [...this.newest.keys()].flatMap((name) => this.node(name)?.traffic?.[key] ?? []);
    const sum = (of: (part: Traffic) => number): number => parts.reduce((total, part) => total + of(part), 0);
    const requests = sum((part) => part.requests);
    if (requests === 0) return undefined;
    const windowMs = Math.max(...parts.map((part) => part.windowMs));
    const latencyMs = sum((part) => part.latencyMs * part.requests) / requests;
    return { windowMs, requests, errors: sum((part) => part.errors), latencyMs };
  }

  private isFresh({ receivedMs }: Entry): boolean {
    return this.clock.monotonic() - receivedMs <= SAMPLE_TTL_MS;
  }

  private evictExpired(): void {
    for (const [name, entry] of this.newest) if (!this.isFresh(entry)) this.newest.delete(name);
  }
}
