import type { Lease } from "@trireme/api";
import type { ApiClient } from "@trireme/client";
import { tryGet } from "./api.ts";

const LEASES = "/apis/coordination.k8s.io/v1/namespaces/kube-system/leases";
const ELECTION_PREFIX = "trireme-";
/** Short, since `tri status` is interactive. */
const TIMEOUT_MS = 2_000;

/** Returns the holders of the leader election Leases, or none if the API does not respond. */
export async function findElections(client: ApiClient): Promise<Readonly<Record<string, string>>> {
  const leases = await tryGet<{ items: Lease[] }>(client, LEASES, TIMEOUT_MS);
  const held = (leases?.items ?? []).flatMap((lease) => {
    const name = lease.metadata?.name ?? "";
    const holder = lease.spec?.holderIdentity ?? "";
    return name.startsWith(ELECTION_PREFIX) && holder !== "" ? [[name.slice(ELECTION_PREFIX.length), holder]] : [];
  });
  return Object.fromEntries(held) as Record<string, string>;
}
