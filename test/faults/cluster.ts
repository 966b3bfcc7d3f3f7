import { type Ca, createCa, issue, writeKeyPair, writePrivateFile } from "@trireme/pki";
import { join } from "node:path";
import { must } from "../guarantees/violation.ts";
import type { Identity } from "./connection.ts";
import { Member } from "./member.ts";
import type { Network } from "./network.ts";
import { until } from "./waiting.ts";

/** Small limits force frequent snapshots and WAL segment rotation. */
const FLAGS = ["--snapshot-bytes=1048576", "--trailing-entries=500", "--wal-segment-bytes=4194304"];

/** A cluster whose members can be added, removed and replaced. */
export class Cluster {
  readonly members: Member[] = [];
  readonly network: Network;
  readonly flags: readonly string[];
  private readonly dir: string;
  private readonly authorities: { readonly store: Ca; readonly peer: Ca };
  private readonly operator: Identity;
  private count = 0;

  private constructor(options: {
    network: Network;
    dir: string;
    flags: readonly string[];
    authorities: { store: Ca; peer: Ca };
    operator: Identity;
  }) {
    this.network = options.network;
    this.dir = options.dir;
    this.flags = options.flags;
    this.authorities = options.authorities;
    this.operator = options.operator;
  }

  /** Starts a cluster and waits for its leader. */
  static async start(network: Network, dir: string, size: number, flags: readonly string[] = FLAGS): Promise<Cluster> {
    const authorities = { store: await createCa("store CA"), peer: await createCa("peer CA") };
    const pair = await issue({ ca: authorities.store, cn: "operator", o: "trireme:operators", client: true });
    const operator = { ca: authorities.store.cert, ...pair };
    const cluster = new Cluster({ network, dir, flags, authorities, operator });
    for (let i = 0; i < size; i++) cluster.members.push(await cluster.prepare("new"));
    const hosts = cluster.members.map(({ host }) => host);
    for (const member of cluster.members) {
      member.initialCluster = { state: "new", others: hosts.filter((host) => host !== member.host) };
      member.start();
    }
    await cluster.leader();
    return cluster;
  }

  /** Creates the machine and certificates of a member, without starting it or adding it to the cluster. */
  async prepare(state: "new" | "existing"): Promise<Member> {
    const name = `server${++this.count}`;
    const host = this.network.addHost(name);
    const dir = join(this.dir, name);
    const others = this.members.map((member) => member.host);
    const { flags, operator: identity } = this;
    const member = new Member({ host, dir, initialCluster: { state, others }, flags, identity });
    const { store, peer } = this.authorities;
    const pki = join(dir, "pki");
    const sans = [host.address, "127.0.0.1", "localhost"];
    writePrivateFile(join(pki, "store-ca.crt"), store.cert);
    writePrivateFile(join(pki, "peer-ca.crt"), peer.cert);
    writeKeyPair(pki, "store-server", await issue({ ca: store, cn: name, sans, server: true }));
    const both = { server: true, client: true };
    writeKeyPair(pki, "peer", await issue({ ca: peer, cn: name, sans: [host.address, name], ...both }));
    return member;
  }

  others(...members: readonly Member[]): Member[] {
    return this.members.filter((member) => !members.includes(member));
  }

  hostsExcept(...members: readonly Member[]): Member["host"][] {
    return this.others(...members).map(({ host }) => host);
  }

  /** Waits until members in `among` agree on a leader that serves a linearizable read. */
  leader(among: readonly Member[] = this.members, timeoutMs?: number): Promise<Member> {
    const find = async (): Promise<Member | undefined> => {
      const seen = await Promise.all(
        among.map(async (member) => ({ member, status: await member.connection.status().catch(() => undefined) })),
      );
      const leading = seen.find(({ status }) => status !== undefined && status.leader === status.header?.memberId);
      if (leading?.status === undefined) return undefined;
      const agree = seen.filter(({ status }) => status?.leader === leading.status?.leader);
      if (agree.length < Math.min(2, among.length)) return undefined;
      await leading.member.connection.range("nothing", { timeoutMs: 1000 });
      return leading.member;
    };
    return until("a leader", find, timeoutMs);
  }

  /** Describes the state of all members, for error messages. */
  async describe(): Promise<string> {
    const lines = this.members.map(async ({ name, connection }) => {
      try {
        const { leader, raftTerm, raftIndex, raftAppliedIndex, errors } = await connection.status();
        return `${name}: leader ${leader.toString(16)}, term ${raftTerm}, commit ${raftIndex}, applied ${raftAppliedIndex} ${errors}`;
      } catch (error) {
        return `${name}: ${(error as Error).message}`;
      }
    });
    return (await Promise.all(lines)).join("; ");
  }

  async idOf(member: Member): Promise<bigint> {
    const { members } = await this.runningMember(member).connection.members();
    const found = members.find(({ peerURLs }) => peerURLs.includes(member.peerUrl));
    must(found !== undefined, `${member.name} is not a member`);
    return found.ID;
  }

  /** Returns a running member other than `member`. */
  private runningMember(member: Member): Member {
    const other = this.others(member).find(({ isUp }) => isUp);
    must(other !== undefined, "no other member is running");
    return other;
  }

  async transferLeadership(member: Member): Promise<void> {
    await until(`${member.name} to lead`, async () => {
      const leader = await this.leader();
      if (leader === member) return true;
      const { header } = await member.connection.status();
      await leader.connection.moveLeader(header?.memberId ?? 0n);
      return (await this.leader()) === member;
    });
  }

  /** Removes a member. Its id is never reused. */
  async removeMember(member: Member): Promise<void> {
    // Retry, since the member that returns the id may still be starting.
    const id = await until(`the id of ${member.name}`, () => this.idOf(member));
    await until(`${member.name} to be removed`, async () => {
      const { connection } = this.runningMember(member);
      const { members } = await connection.members();
      if (members.every(({ ID }) => ID !== id)) return true;
      await connection.removeMember(id);
      return true;
    });
  }

  /** Adds a machine as a new member: it joins as a learner, receives a snapshot and is promoted. */
  async join(member: Member): Promise<void> {
    member.wipe();
    member.initialCluster = { state: "existing", others: this.hostsExcept(member) };
    await until(`${member.name} to be added`, async () => {
      const { connection } = this.runningMember(member);
      const { members } = await connection.members();
      if (members.some(({ peerURLs }) => peerURLs.includes(member.peerUrl))) return true;
      await connection.addMember(member.peerUrl, true);
      return true;
    });
    member.start();
    await this.promote(member);
  }

  async promote(member: Member): Promise<void> {
    await until(`${member.name} to be promoted`, async () => {
      const { connection } = this.runningMember(member);
      const { members } = await connection.members();
      const found = members.find(({ peerURLs }) => peerURLs.includes(member.peerUrl));
      if (found?.isLearner === false) return true;
      await connection.promoteMember(found?.ID ?? 0n);
      return true;
    });
  }

  async stop(): Promise<void> {
    for (const member of this.members) {
      member.connection.close();
      if (member.isUp) await member.kill();
    }
  }
}
