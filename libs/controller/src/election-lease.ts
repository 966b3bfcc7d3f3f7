import { LEASES, type Lease, parseTime } from "@trireme/api";
import { TriremeError, ignoring } from "@trireme/base";
import { type ApiClient, errorFromResponse } from "@trireme/client";

/** The fields of a Lease that elections use. */
export interface LeaseObject {
  readonly apiVersion: "coordination.k8s.io/v1";
  readonly kind: "Lease";
  readonly metadata: {
    readonly name: string;
    readonly namespace: string;
    readonly resourceVersion?: string;
    readonly annotations?: Readonly<Record<string, string>>;
  };
  readonly spec: {
    readonly holderIdentity?: string;
    readonly leaseDurationSeconds?: number;
    readonly acquireTime?: string;
    readonly renewTime?: string;
    readonly leaseTransitions?: number;
  };
}

/** Reads and writes Leases. Errors are TriremeErrors. */
export interface LeasePort {
  /** Returns undefined if the Lease does not exist. `allowStale` reads the apiserver's cache, without a Raft round. */
  get(name: string, options?: { readonly allowStale: boolean }): Promise<LeaseObject | undefined>;
  create(lease: LeaseObject): Promise<LeaseObject>;
  /** Fails with `Conflict` unless the resourceVersion is current. */
  update(lease: LeaseObject): Promise<LeaseObject>;
  /** Reports the versions after `lease`, and undefined for a deletion. Without this method, candidates poll. */
  watch?(lease: LeaseObject, signal: AbortSignal, onChange: (current: LeaseObject | undefined) => void): Promise<void>;
  /** Whether the cluster has one server, and so no other candidate. The leader then takes a longer Lease. */
  readonly hasOneServer?: () => boolean;
}

/** Namespace for leader election Leases. */
export const ELECTION_NAMESPACE = "kube-system";

/** Returns the name of an election's Lease. */
export function electionLeaseName(election: string): string {
  return `trireme-${election}`;
}

/** Returns the time on the clock of the node or leader that has just renewed a Lease. Undefined for other changes. */
export function clockReadingOf(lease: Lease | undefined, before: Lease | undefined): number | undefined {
  const isOfMachine = [ELECTION_NAMESPACE, "kube-node-lease"].includes(lease?.metadata.namespace ?? "");
  const time = lease?.spec.renewTime ?? "";
  return isOfMachine && before !== undefined && time !== before.spec.renewTime ? parseTime(time) : undefined;
}

/**
 * Per-call timeout. The client detects a dead server sooner. Cancelling a call to a slow one costs a new connection and
 * a conflict with the cancelled write.
 */
const CALL_TIMEOUT_MS = 10_000;

/** Returns a {@link LeasePort} that uses the API. */
export function leasesOf(client: ApiClient): LeasePort {
  const collection = `/apis/coordination.k8s.io/v1/namespaces/${ELECTION_NAMESPACE}/leases`;
  async function call(method: string, path: string, body?: LeaseObject): Promise<LeaseObject> {
    const response = await client.raw(method, path, {
      timeoutMs: CALL_TIMEOUT_MS,
      ...(body === undefined ? {} : { body }),
    });
    if (response.status >= 400) throw errorFromResponse(response.status, response.body);
    try {
      return JSON.parse(response.body.toString("utf8")) as LeaseObject;
    } catch (cause) {
      throw new TriremeError("InternalError", `${method} ${path}: response is not JSON`, { cause });
    }
  }
  return {
    async get(name, options) {
      const query = options?.allowStale === true ? "?resourceVersion=0" : "";
      return ignoring("NotFound", call("GET", `${collection}/${encodeURIComponent(name)}${query}`));
    },
    create: (lease) => call("POST", collection, lease),
    update: (lease) => call("PUT", `${collection}/${encodeURIComponent(lease.metadata.name)}`, lease),
    watch({ metadata: { name, resourceVersion = "" } }, signal, onChange) {
      const options = { resourceVersion, fieldSelector: `metadata.name=${name}`, allowBookmarks: false, signal };
      const leases = client.resource<LeaseObject>(LEASES, ELECTION_NAMESPACE);
      return leases.watch(options, ({ type, object }) => onChange(type === "DELETED" ? undefined : object));
    },
  };
}
