/** A request with a manifest is recorded in a Lease of its namespace, with the caller's rights. */
import { type Api, LEASES, type Lease, REQUESTS, type Resource, type ResourceApi } from "@trireme/api";
import { TriremeError, ignoring, tryParseJson } from "@trireme/base";
import type { Outcome } from "@trireme/release";
import { RECORDED_REQUESTS } from "../registry/kinds/projects.ts";
import type { Fence } from "../request/request.ts";
import { keyOfObject } from "../storage/keys.ts";
import type { Request } from "./request.ts";
import type { WorkloadRef } from "./workloads.ts";

const PREFIX = "tri-deploy-";

export interface WrittenWorkload extends WorkloadRef {
  /** Whether the manifest sets `spec.replicas`. Otherwise an autoscaler may. */
  readonly hasReplicas: boolean;
  readonly stamp: string;
}

type Step =
  /** `before` has a stamp of each object of the manifest, from before the first write. */
  | { readonly step: "writing"; readonly before: readonly string[] }
  | { readonly step: "rolling out"; readonly workloads: readonly WrittenWorkload[] }
  | { readonly step: "ended"; readonly outcome: Outcome };

export type State = Step & {
  readonly digest: string;
  /** Milliseconds since the epoch. */
  readonly startedAt: number;
  readonly timeoutMs: number;
};

export interface RequestRecord {
  readonly lease: Lease;
  readonly state: State;
}

export const isExpired = ({ startedAt, timeoutMs }: State, now: number): boolean => now > startedAt + timeoutMs;

/** The record of one request. */
export class Records {
  private readonly leases: ResourceApi<Lease>;
  private readonly name: string;
  private readonly storeKey: string;

  constructor(api: Api, { key, namespace }: Request) {
    this.leases = api.resource<Lease>(LEASES, namespace);
    this.name = PREFIX + key;
    this.storeKey = keyOfObject(LEASES as Resource, namespace, this.name);
  }

  /** Returns a fence that holds until the record is written again, or until it is created. */
  fence(record: RequestRecord | undefined): Fence {
    return { election: this.name, key: this.storeKey, revision: Number(record?.lease.metadata.resourceVersion ?? 0) };
  }

  /** Throws NotFound, or Invalid if a user has created the Lease. */
  async read(): Promise<RequestRecord> {
    const lease = await this.leases.get(this.name);
    const state = stateOf(lease);
    if (state !== undefined) return { lease, state };
    throw new TriremeError("Invalid", `the Lease ${this.name} is malformed`, { fix: "use another request ID" });
  }

  /** Deletes the records that need no longer be kept, and adds this one. Throws AlreadyExists. */
  async create(state: State): Promise<RequestRecord> {
    const earlier = (await this.leases.list()).items
      .flatMap((lease) => (lease.metadata.name.startsWith(PREFIX) ? { lease, state: stateOf(lease) } : []))
      .filter((one): one is RequestRecord => one.state !== undefined && one.lease.metadata.name !== this.name)
      .toSorted((a, b) => b.state.startedAt - a.state.startedAt);
    for (const old of earlier.slice(RECORDED_REQUESTS - 1)) {
      if (isExpired(old.state, state.startedAt))
        await ignoring("NotFound", this.leases.delete(old.lease.metadata.name));
    }
    const metadata = { name: this.name, annotations: { [REQUESTS]: JSON.stringify(state) } };
    return { state, lease: await this.leases.create({ metadata, spec: {} }) };
  }

  /** Writes the record even if its step is the same. Throws Conflict if another call has written it since. */
  async update({ lease, state: { digest, startedAt, timeoutMs } }: RequestRecord, step: Step): Promise<RequestRecord> {
    const state = { ...step, digest, startedAt, timeoutMs };
    const metadata = { ...lease.metadata, annotations: { [REQUESTS]: JSON.stringify(state) } };
    const spec = { leaseTransitions: (lease.spec?.leaseTransitions ?? 0) + 1 };
    return { state, lease: await this.leases.update({ ...lease, metadata, spec }) };
  }
}

/** Returns undefined for a Lease that a user has created, since users cannot write the annotation. */
function stateOf({ metadata }: Lease): State | undefined {
  return tryParseJson(metadata.annotations?.[REQUESTS] ?? "") as State | undefined;
}
