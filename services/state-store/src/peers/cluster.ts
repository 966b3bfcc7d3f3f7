import { TriremeError, assert } from "@trireme/base";
import type { MemberInfo, MvccStore } from "@trireme/mvcc";

/** Maximum number of remotes (peers not yet in the local member list). Exceeds any reasonable cluster size. */
const MAX_REMOTES = 16;

/** The identity of this member and its cluster, and the known peers. */
export class Cluster {
  readonly id: bigint;
  /** ID of this member. */
  readonly self: bigint;
  /** Name of this member, as in its certificate. */
  readonly name: string;
  readonly peerUrls: readonly string[];
  private readonly store: MvccStore;
  /**
   * Peers that the local state does not contain yet (etcd: remotes): those listed by the cluster that this member
   * joins, and those that authenticated with a peer certificate. A member that lags behind needs them to catch up.
   */
  private readonly remotes = new Map<bigint, MemberInfo>();
  /**
   * The URLs that peers have advertised and proven with their certificates. The local state may have the address that a
   * peer had before it moved, and this member must reach that peer to receive the update.
   */
  private readonly advertised = new Map<bigint, MemberInfo>();

  constructor(options: {
    readonly id: bigint;
    readonly self: bigint;
    readonly name: string;
    readonly peerUrls: readonly string[];
    readonly store: MvccStore;
    readonly remotes?: readonly MemberInfo[];
  }) {
    this.id = options.id;
    this.self = options.self;
    this.name = options.name;
    this.peerUrls = options.peerUrls;
    this.store = options.store;
    for (const remote of options.remotes ?? []) this.addRemote(remote);
  }

  /** The members in the local state, ordered by ID. */
  members(): readonly MemberInfo[] {
    return this.store.members.list();
  }

  /** All other members and remotes. */
  peers(): readonly MemberInfo[] {
    const remotes = [...this.remotes.values()].filter(({ id }) => !this.isKnown(id));
    return [...this.members(), ...remotes].filter(({ id }) => id !== this.self).map((peer) => this.located(peer));
  }

  /** The member or remote with this ID, unless it was removed. */
  peer(id: bigint): MemberInfo | undefined {
    const peer = this.find(id);
    return peer && this.located(peer);
  }

  /** Whether {@link peer} finds this ID. */
  has(id: bigint): boolean {
    return this.find(id) !== undefined;
  }

  private find(id: bigint): MemberInfo | undefined {
    return this.store.members.get(id) ?? (this.isRemoved(id) ? undefined : this.remotes.get(id));
  }

  /** Records the URLs that an authenticated peer advertises. Returns whether it has moved from its known address. */
  advertise(peer: MemberInfo): boolean {
    const known = this.peer(peer.id);
    for (const id of this.advertised.keys()) if (this.peer(id) === undefined) this.advertised.delete(id);
    this.advertised.set(peer.id, peer);
    return known !== undefined && hostOf(known) !== hostOf(peer);
  }

  private located(peer: MemberInfo): MemberInfo {
    const actual = this.advertised.get(peer.id);
    return actual === undefined || hostOf(actual) === hostOf(peer) ? peer : { ...peer, peerUrls: actual.peerUrls };
  }

  /** Registers a peer that is not yet in the local member list. */
  addRemote(peer: MemberInfo): void {
    if (peer.id === this.self || this.isKnown(peer.id)) return;
    for (const id of this.remotes.keys()) if (this.isKnown(id)) this.remotes.delete(id);
    const [oldest] = this.remotes.keys();
    if (oldest !== undefined && this.remotes.size >= MAX_REMOTES) this.remotes.delete(oldest);
    this.remotes.set(peer.id, peer);
  }

  isRemoved(id: bigint): boolean {
    return this.store.members.isRemoved(id);
  }

  private isKnown(id: bigint): boolean {
    return this.store.members.get(id) !== undefined || this.isRemoved(id);
  }
}

/** HOST:PORT of a member's first peer URL. */
export function peerAddressOf(member: MemberInfo): string {
  const [url] = member.peerUrls;
  assert(url !== undefined, `member ${hex(member.id)} has no peer URL`);
  return url.replace(/^https:\/\//, "");
}

function hostOf(member: MemberInfo): string {
  return splitHostPort(peerAddressOf(member))[0];
}

/** Formats an ID in hexadecimal, as etcd does. */
export function hex(id: bigint): string {
  return id.toString(16);
}

export function splitHostPort(address: string): [string, number] {
  const at = address.lastIndexOf(":");
  const port = Number(address.slice(at + 1));
  if (at <= 0 || !Number.isInteger(port)) throw new TriremeError("BadRequest", `"${address}" must be HOST:PORT`);
  return [address.slice(0, at), port];
}
