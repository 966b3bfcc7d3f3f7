import { ignoring } from "@trireme/base";
import { LEASES, type Resource } from "@trireme/api";
import { ELECTION_NAMESPACE, type LeaseObject, type LeasePort } from "@trireme/controller";
import { RELAY } from "../request/user.ts";
import type { RequestPipeline } from "../pipeline/pipeline.ts";
import type { Caller, NamedTarget } from "../request/request.ts";

const CALLER: Caller = { user: RELAY, userAgent: "trireme-relay" };

/** Returns an in-process client for leader election Leases. Each write sets `annotations`. */
export function pipelineLeases(pipeline: RequestPipeline, annotations: Readonly<Record<string, string>>): LeasePort {
  const at = (name: string): NamedTarget => ({ resource: LEASES as Resource, namespace: ELECTION_NAMESPACE, name });
  const annotated = (lease: LeaseObject): LeaseObject => ({
    ...lease,
    metadata: { ...lease.metadata, annotations: { ...lease.metadata.annotations, ...annotations } },
  });
  return {
    async get(name, options) {
      const read = pipeline.get(CALLER, at(name), options?.allowStale === true ? "0" : "");
      return (await ignoring("NotFound", read))?.object as LeaseObject | undefined;
    },
    async create(lease) {
      const { resource, namespace } = at(lease.metadata.name);
      return (await pipeline.create(CALLER, { resource, namespace }, annotated(lease), {})).object as LeaseObject;
    },
    async update(lease) {
      return (await pipeline.update(CALLER, at(lease.metadata.name), annotated(lease), {})).object as LeaseObject;
    },
  };
}
