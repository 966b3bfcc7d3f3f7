/** The protocol between apiservers and agents behind the paths of `node-records.ts`, and the rules that both apply. */
import { type Pod, controllerOf, parseLabelSelector, requirementsMatch } from "@trireme/api";
import { NAME_LABEL, PART_OF_LABEL } from "@trireme/contracts";
import type { LogLine, LogQuery, PostMortem, UsageQuery } from "./node-records.ts";
import { workloadsOf } from "./workloads.ts";

/** Below this path of an agent, a POST of a {@link NodeQuery} to the last segment of such a path returns the node's part. */
export const AGENT_RECORDS_PATH = "/records/";

/** Maximum size of the lines or post-mortems in a response, as JSON. */
export const MAX_RECORD_BYTES = 2 * 1024 * 1024;

/**
 * Timeouts of a search of logs. An agent returns the lines that it has found after `searchMs`. The apiserver waits
 * `nodeMs` for them, since a busy machine also takes seconds to connect and to respond. A client waits for all nodes.
 */
export const LOG_TIMEOUTS = { searchMs: 15_000, nodeMs: 25_000, clientMs: 60_000 } as const;

/** Maximum number of pods in a page of logs. */
export const MAX_LISTED_PODS = 1000;

/** Maximum number of series in a response. It has those that were measured last. */
export const MAX_SERIES = 100;

/** The resolutions of usage, finest first. Each covers a little more than an hour, a day or a week. */
export const USAGE_RESOLUTIONS = [
  { stepMs: 15_000, steps: 256 },
  { stepMs: 300_000, steps: 290 },
  { stepMs: 1_800_000, steps: 338 },
] as const;

/** The times of the values of a usage series. `start` is a multiple of `stepMs`. */
export interface UsageGrid {
  readonly start: number;
  readonly stepMs: number;
  readonly steps: number;
}

/** A query that an apiserver has validated and authorized. */
export interface NodeQuery extends LogQuery, UsageQuery {
  /** Maximum number of lines, post-mortems or series. */
  readonly limit: number;
  /** Excludes the objects of an earlier namespace with the same name. */
  readonly createdSince?: number | undefined;
  readonly grid?: UsageGrid | undefined;
}

/** The properties by which a present or past pod is selected. */
export interface PodIdentity extends Pick<PostMortem, "namespace" | "labels" | "owner"> {
  readonly name: string;
  readonly createdAt: number;
}

/** Returns the identity of a present pod, with all its labels. */
export function identityOf(pod: Pod): PodIdentity {
  const { creationTimestamp = "", labels = {}, name, namespace = "default" } = pod.metadata;
  const controller = controllerOf(pod);
  const owner = controller && { kind: controller.kind, name: controller.name };
  return { namespace, name, labels, owner, createdAt: Date.parse(creationTimestamp) || 0 };
}

/** Returns whether a query selects a pod, regardless of `since` and `until`. Throws if a label selector is invalid. */
export function podMatcher(query: Omit<NodeQuery, "limit">): (pod: PodIdentity) => boolean {
  const { application, createdSince = 0, labelSelector = [], namespace, pod: name } = query;
  const selectors = labelSelector.map(parseLabelSelector);
  return (pod) =>
    pod.namespace === (namespace ?? pod.namespace) &&
    pod.name === (name ?? pod.name) &&
    pod.createdAt >= createdSince &&
    (application === undefined || applicationsOf(pod).includes(application)) &&
    (selectors.length === 0 || selectors.some((selector) => requirementsMatch(selector, pod.labels)));
}

function applicationsOf(pod: PodIdentity): (string | undefined)[] {
  const labelled = [NAME_LABEL, PART_OF_LABEL, "app"].map((label) => pod.labels[label]);
  return [pod.name, ...workloadsOf(pod).map(({ name }) => name), ...labelled];
}

const encoder = new TextEncoder();

/** Returns the size of a record as JSON, in bytes. */
export function sizeOfRecord(record: object): number {
  return encoder.encode(JSON.stringify(record)).length;
}

/** Collects the newest lines of several logs, up to a number of lines and {@link MAX_RECORD_BYTES}. */
export class NewestLines {
  private readonly limit: number;
  /** Newest first. */
  private kept: { readonly line: LogLine; readonly bytes: number }[] = [];
  private oldest = "";

  constructor(limit: number) {
    this.limit = limit;
  }

  /** The time before which lines were left out, or "". The result has no gap after this time. */
  get floor(): string {
    return this.oldest;
  }

  /** Oldest first. */
  get lines(): LogLine[] {
    return this.kept.map(({ line }) => line).toReversed();
  }

  /** Adds the lines of one log, newest first. `isTruncated` means that this log has older ones. */
  add(lines: readonly LogLine[], isTruncated: boolean): void {
    const last = lines.at(-1);
    if (last === undefined) return;
    if (isTruncated && last.time > this.oldest) this.oldest = last.time;
    const all = [...this.kept, ...lines.map((line) => ({ line, bytes: sizeOfRecord(line) }))]
      .filter(({ line }) => line.time >= this.oldest)
      .toSorted(({ line: a }, { line: b }) => (a.time < b.time ? 1 : a.time > b.time ? -1 : 0));
    let total = 0;
    this.kept = all.filter(({ bytes }, index) => (total += bytes) <= MAX_RECORD_BYTES && index < this.limit);
    if (this.kept.length < all.length) this.oldest = (this.kept.at(-1) ?? all[0]!).line.time;
  }
}
