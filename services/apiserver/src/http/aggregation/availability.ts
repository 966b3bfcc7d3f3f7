import { once } from "node:events";
import { type IncomingMessage, request as httpRequest } from "node:http";
import { json } from "node:stream/consumers";
import {
  APISERVICES,
  type APIService,
  type DiscoveredVersion,
  type Resource,
  apiVersionOf,
  findCondition,
} from "@trireme/api";
import { resourcesInList } from "@trireme/api-machinery";
import { type Clock, TriremeError, errorFrom, hasCode, reasonOf } from "@trireme/base";
import type { Logger } from "@trireme/telemetry";
import type { RequestPipeline } from "../../pipeline/pipeline.ts";
import { deepEqual } from "../../registry/equality.ts";
import { rfc3339 } from "../../registry/metadata.ts";
import type { StoredObject } from "../../request/stored-object.ts";
import { APISERVER } from "../../request/user.ts";
import type { WatchCache } from "../../storage/watch-cache.ts";
import { type AggregatedApi, type AggregatedApis, identityHeaders } from "./aggregated-apis.ts";

const RESOURCE = APISERVICES as Resource;
const CALLER = { user: APISERVER, userAgent: "trireme-aggregator" };

/** Interval between checks. A new API is checked immediately, and more often until its server responds. */
const CHECK_EVERY_MS = 30_000;
const RETRY_MS = 2_000;
const TIMEOUT_MS = 5_000;
/** Maximum size of a discovery document; the same as the request body limit. */
const MAX_DOCUMENT_BYTES = 3 * 1024 * 1024;

interface Problem {
  readonly reason: string;
  readonly message: string;
}

type Checked = DiscoveredVersion & { readonly problem: Problem | undefined };

const specOf = (state: StoredObject | undefined): unknown => (state?.object as APIService | undefined)?.spec;

export interface AvailabilityParts {
  readonly apis: Pick<AggregatedApis, "all" | "connect">;
  readonly pipeline: RequestPipeline;
  readonly cache: Pick<WatchCache, "subscribe">;
  readonly clock: Clock;
  readonly log: Logger;
}

/**
 * Polls the discovery document of each aggregated API and sets the `Available` condition of its APIService. Runs on
 * every server.
 */
export class Availability {
  private readonly parts: AvailabilityParts;
  private known = new Map<string, Checked>();
  private stopped: AbortController | undefined;
  private unsubscribe = (): void => {};
  private cancel = (): void => {};
  private isRunning = false;
  private isDirty = false;
  /** Group versions served by aggregated APIs. Replaced on each change. */
  versions: readonly DiscoveredVersion[] = [];

  constructor(parts: AvailabilityParts) {
    this.parts = parts;
  }

  start(): void {
    this.stopped = new AbortController();
    const check = (): void => void this.check();
    this.unsubscribe = this.parts.cache.subscribe(RESOURCE, {
      // Ignore status updates: servers with different results would trigger each other's checks.
      onEvent: ({ current, previous }) => {
        if (!deepEqual(specOf(current), specOf(previous))) check();
      },
      onReset: check,
    });
    check();
  }

  stop(): void {
    this.stopped?.abort();
    this.unsubscribe();
    this.cancel();
  }

  private async check(): Promise<void> {
    this.isDirty = true;
    if (this.isRunning) return;
    this.isRunning = true;
    this.cancel();
    while (this.isDirty && this.stopped?.signal.aborted === false) {
      this.isDirty = false;
      const apis = this.parts.apis.all();
      const results = await Promise.all(apis.map((api) => this.checkOne(api)));
      this.remember(new Map(apis.map(({ metadata }, i) => [metadata.name, results[i]!])));
    }
    this.isRunning = false;
    if (this.known.size === 0 || this.stopped?.signal.aborted !== false) return;
    const isComplete = [...this.known.values()].every(({ problem }) => problem === undefined);
    this.cancel = this.parts.clock.after(isComplete ? CHECK_EVERY_MS : RETRY_MS, () => void this.check());
  }

  private remember(results: Map<string, Checked>): void {
    const isSame = JSON.stringify([...results]) === JSON.stringify([...this.known]);
    this.known = results;
    if (!isSame) this.versions = [...results.values()];
  }

  private async checkOne(api: AggregatedApi): Promise<Checked> {
    const { group = "", version = "" } = api.spec;
    const before = this.known.get(api.metadata.name)?.resources ?? [];
    let result: Checked;
    try {
      const list = await this.requestList(api);
      result = { group, version, resources: resourcesInList(group, version, list), problem: undefined };
    } catch (thrown) {
      result = { group, version, resources: before, isStale: true, problem: problemOf(thrown) };
    }
    await this.report(api, result.problem).catch((thrown: unknown) => {
      if (hasCode(thrown, "Conflict") || hasCode(thrown, "NotFound")) return;
      this.parts.log.warn("failed to update the status of an APIService", { err: thrown, name: api.metadata.name });
    });
    return result;
  }

  private async requestList(api: AggregatedApi): Promise<unknown> {
    const signal = AbortSignal.any([AbortSignal.timeout(TIMEOUT_MS), this.stopped!.signal]);
    const connection = await this.parts.apis.connect(api, signal);
    try {
      const path = `/apis/${apiVersionOf({ group: api.spec.group ?? "", version: api.spec.version ?? "" })}`;
      const headers = { accept: "application/json", host: "localhost", ...identityHeaders(APISERVER) };
      const request = httpRequest({ path, headers, signal, createConnection: () => connection });
      // A timeout while reading the response also emits an error on the request, which must not go unhandled.
      request.on("error", () => undefined);
      request.end();
      const [response] = (await once(request, "response")) as [IncomingMessage];
      if (response.statusCode !== 200) {
        throw new TriremeError("BadGateway", `bad status from ${path}: ${response.statusCode}`);
      }
      let bytes = 0;
      response.on("data", (chunk: Buffer) => {
        bytes += chunk.length;
        if (bytes > MAX_DOCUMENT_BYTES) response.destroy(new Error("the discovery document is too large"));
      });
      return await json(response);
    } finally {
      connection.destroy();
    }
  }

  private async report({ metadata, spec, status }: AggregatedApi, problem: Problem | undefined): Promise<void> {
    const others = (status?.conditions ?? []).filter(({ type }) => type !== "Available");
    const before = findCondition(status, "Available");
    const result =
      problem === undefined
        ? { status: "True", reason: "Passed", message: "all checks passed" }
        : { status: "False", ...problem };
    // Do not compare messages: they contain addresses that differ between checks.
    if (before?.status === result.status && before.reason === result.reason) return;
    const now = rfc3339(this.parts.clock.now());
    const lastTransitionTime = before?.status === result.status ? before.lastTransitionTime : now;
    const conditions = [...others, { type: "Available", ...result, lastTransitionTime }];
    const body = { metadata, spec, status: { conditions } };
    const target = { resource: RESOURCE, name: metadata.name, subresource: "status" };
    await this.parts.pipeline.update(CALLER, target, body, {});
    if (before?.status !== result.status) {
      this.parts.log.info("availability of an aggregated API changed", { name: metadata.name, ...result });
    }
  }
}

function problemOf(thrown: unknown): Problem {
  const { message, cause } = errorFrom(thrown);
  const reason = hasCode(cause, "NotFound")
    ? "ServiceNotFound"
    : reasonOf(cause) === "NoEndpoints"
      ? "MissingEndpoints"
      : "FailedDiscoveryCheck";
  return { reason, message };
}
