import { createHash } from "node:crypto";
import { TriremeError, assert } from "@trireme/base";
import type { MemberInfo } from "@trireme/mvcc";
import { splitHostPort } from "../peers/cluster.ts";

/** The founding members of a cluster. */
export interface InitialCluster {
  readonly clusterId: bigint;
  readonly self: bigint;
  readonly members: readonly MemberInfo[];
}

/**
 * Derives the initial cluster from the flags. IDs are hashes of the cluster token, names and addresses, so every
 * founding member computes the same IDs and a different token yields a different cluster.
 */
export function deriveInitialCluster(options: {
  readonly name: string;
  readonly clusterToken: string;
  readonly initialCluster: ReadonlyMap<string, string>;
}): InitialCluster {
  const sorted = [...options.initialCluster].sort(([a], [b]) => (a < b ? -1 : 1));
  const members = sorted.map(([name, address]): MemberInfo => {
    splitHostPort(address);
    const id = hashId("member", options.clusterToken, name, address);
    return { id, name, peerUrls: [`https://${address}`], clientUrls: [] };
  });
  assert(new Set(members.map(({ id }) => id)).size === members.length, "duplicate member IDs");
  const self = members.find((member) => member.name === options.name);
  if (self === undefined) {
    const names = [...options.initialCluster.keys()].join(", ");
    throw new TriremeError("BadRequest", `--name=${options.name} is not in --initial-cluster, which has ${names}`);
  }
  const clusterId = hashId("cluster", options.clusterToken, ...sorted.map(([name, address]) => `${name}=${address}`));
  return { clusterId, self: self.id, members };
}

/** Generates an ID for a new member. The nonce distinguishes it from earlier members with the same URLs. */
export function newMemberId(clusterId: bigint, peerUrls: readonly string[], nonce: string): bigint {
  return hashId("added", String(clusterId), ...peerUrls, nonce);
}

/** Hashes the parts to a non-zero uint64 ID. */
function hashId(...parts: readonly string[]): bigint {
  const digest = createHash("sha256").update(parts.join("\0")).digest();
  return digest.readBigUInt64BE(0) || 1n;
}
