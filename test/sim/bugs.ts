import type { ProfileName } from "./scenario.ts";

/** A text replacement in one source file. */
export interface Change {
  readonly file: string;
  readonly from: string;
  readonly to: string;
}

/** A known bug, injected at module load time to verify that the simulation finds it. */
export interface Bug<Profile = ProfileName> {
  readonly name: string;
  readonly changes: readonly Change[];
  /** The profile most likely to expose the bug. Seeds with this profile run first. */
  readonly profile?: Profile;
  /** Whether about ten seeds find this bug. CI only searches for such bugs. */
  readonly quick?: boolean;
}

const WAL = "state-store/src/wal/wal.ts";
const CORE = "raft/src/core.ts";
const STORE = "mvcc/src/store.ts";
const TXN_WRITER = "mvcc/src/txn-writer.ts";
const MVCC_SNAPSHOT = "mvcc/src/snapshot.ts";
const SNAPSHOT_FILE = "state-store/src/snapshot/snapshot-file.ts";
const SNAPSHOTTER = "state-store/src/replica/snapshotter.ts";
const WATCH_HUB = "mvcc/src/watch-hub.ts";
const APPLIED_ONCE = "apiserver/src/storage/applied-once.ts";
const LEASE_KEEPER = "state-store/src/leases/lease-keeper.ts";

/** Returns a patch that acknowledges WAL writes before they are synced, if they satisfy the expression `test`. */
function early(test: string): Change {
  const from = `        await this.write(
          this.writer.take(),
          batch.some((write) => write.mustSync),
        );
        for (const write of batch) write.onDurable();`;
  const to = `        const bytes = this.writer.take();
        const isEarly = (write: WalWrite): boolean => ${test};
        // In order: writes behind one that waits for the disk wait as well.
        const late = batch.findIndex((write) => !isEarly(write));
        const count = late === -1 ? batch.length : late;
        for (const write of batch.slice(0, count)) write.onDurable();
        await this.write(bytes, batch.some((write) => write.mustSync));
        for (const write of batch.slice(count)) write.onDurable();`;
  return { file: WAL, from, to };
}

/** Every bug that the simulation must be able to find. */
export const BUGS: readonly Bug[] = [
  { name: "acknowledge before fsync", quick: true, changes: [early("write.entries.length > 0")] },
  {
    name: "vote before fsync",
    profile: "snapshots",
    changes: [early("write.hardState !== undefined && write.entries.length === 0 && write.snapshot === undefined")],
  },
  {
    name: "commit an entry of an old term by counting",
    profile: "leases",
    changes: [
      {
        file: CORE,
        from: "if (index <= this.log.committed || !this.log.matches(index, this.term)) return false;",
        to: "if (index <= this.log.committed) return false;",
      },
    ],
  },
  {
    // The prevote_lower_term script in libs/raft tests that a lower-term pre-vote is rejected rather than dropped.
    name: "skip the pre-vote rejection",
    quick: true,
    profile: "isolation",
    changes: [
      {
        file: "raft/src/raft.ts",
        from: "if (asksVote && !message.transfer && hasRecentLeader(core)) return false;",
        to: `if (message.type === "vote" && !message.transfer && hasRecentLeader(core)) return false;`,
      },
    ],
  },
  {
    name: "reuse a ReadIndex request id",
    profile: "latency",
    changes: [
      {
        file: "state-store/src/replica/reads.ts",
        from: "    if (this.round !== undefined || this.waiting.length === 0) return;",
        to: `    if (this.round !== undefined) this.round.waiters.push(...this.waiting.splice(0));
    if (this.round !== undefined || this.waiting.length === 0) return;`,
      },
    ],
  },
  {
    name: "serve ReadIndex before the first commit of the term",
    profile: "pauses",
    changes: [
      {
        file: "raft/src/reads.ts",
        from: "if (core.committedInTerm) core.reads.add(",
        to: "if (core.term > 0) core.reads.add(",
      },
    ],
  },
  {
    name: "heartbeat commit past match",
    profile: "latency",
    changes: [
      { file: CORE, from: "commit: Math.min(progress.match, this.log.committed)", to: "commit: this.log.committed" },
    ],
  },
  {
    name: "count a removed leader",
    profile: "members",
    changes: [
      {
        file: "raft/src/membership.ts",
        from: `  if (!isVoter(conf, core.id)) {
    core.becomeFollower(core.term, NONE);
    return;
  }
`,
        to: "",
      },
      {
        file: CORE,
        from: "    const index = quorumIndex(this.conf, (id) => this.progress.get(id)?.match ?? 0);",
        to: `    const voters = [...new Set([...this.conf.voters, this.id])];
    const matchOf = (id: NodeId): number => (id === this.id ? this.log.stable : (this.progress.get(id)?.match ?? 0));
    const index = quorumIndex({ ...this.conf, voters }, matchOf);`,
      },
    ],
  },
  {
    name: "second configuration change while one is pending",
    profile: "members",
    changes: [
      {
        file: "raft/src/membership.ts",
        from: "if (core.pendingConfIndex > core.log.applied || !core.committedInTerm)",
        to: "if (core.term === 0)",
      },
    ],
  },
  {
    name: "learner counted in the quorum",
    quick: true,
    profile: "members",
    changes: [
      {
        file: CORE,
        from: "    const index = quorumIndex(this.conf, (id) => this.progress.get(id)?.match ?? 0);",
        to: `    const voters = [...this.conf.voters, ...this.conf.learners];
    const index = quorumIndex({ ...this.conf, voters }, (id) => this.progress.get(id)?.match ?? 0);`,
      },
    ],
  },
  {
    name: "snapshot installed without fsync",
    profile: "snapshots",
    changes: [
      {
        file: SNAPSHOT_FILE,
        from: "    await this.handle.sync();\n    await this.handle.close();\n",
        to: "    await this.handle.close();\n",
      },
    ],
  },
  {
    name: "WAL truncated before the snapshot is durable",
    profile: "snapshots",
    changes: [
      {
        file: SNAPSHOTTER,
        from: "      const { bytes } = await writeSnapshotFile(",
        to: `      await this.options.wal.release(index);
      const { bytes } = await writeSnapshotFile(`,
      },
    ],
  },
  {
    name: "applied index not atomic",
    profile: "snapshots",
    changes: [
      {
        file: MVCC_SNAPSHOT,
        from: "headFrame(revision, compactRevision, appliedIndex)",
        to: "headFrame(revision, compactRevision, Math.max(1, appliedIndex - 1))",
      },
      {
        file: SNAPSHOTTER,
        from: "const meta: SnapshotMeta = { index, term, conf",
        to: "const meta: SnapshotMeta = { index: index - 1, term: raft.termAt(index - 1) ?? term, conf",
      },
    ],
  },
  {
    name: "watch restarted one revision late",
    quick: true,
    changes: [
      {
        file: WATCH_HUB,
        from: "store.revision + 1 : spec.startRevision;",
        to: "store.revision + 1 : spec.startRevision + 1;",
      },
    ],
  },
  {
    name: "compaction that drops a delete event",
    changes: [
      {
        file: "mvcc/src/key-index.ts",
        from: "if (event === undefined || event.modRevision >= compactRevision) return false;",
        to: `if (event === undefined || event.modRevision > compactRevision) return false;
      if (event.modRevision === compactRevision && !isTombstone(event)) return false;`,
      },
    ],
  },
  {
    name: "progress notified ahead of events",
    changes: [
      {
        file: WATCH_HUB,
        from: "if (this.unsynced || this.pending.length > 0 || this.next > this.store.revision + 1) return undefined;",
        to: "if (this.next > this.store.revision + 1) return undefined;",
      },
      {
        file: "state-store/src/grpc/watch.ts",
        from: "        this.progressRequested = true;\n        this.schedule();",
        to: "        this.progressRequested = true;\n        this.sendProgress();",
      },
    ],
  },
  {
    name: "lease expired by a deposed leader",
    profile: "leases",
    changes: [
      {
        file: "state-store/src/apply/command.ts",
        from: "return isVoid(command, entry.term) ? undefined : toCommand(command);",
        to: "return toCommand(command);",
      },
      {
        file: LEASE_KEEPER,
        from: "    else this.lessor.demote();\n",
        to: "",
      },
      {
        file: LEASE_KEEPER,
        from: "      await this.confirmLeadership();\n      if (!this.lessor.confirmExpired",
        to: "      if (!this.lessor.confirmExpired",
      },
    ],
  },
  {
    name: "transaction partly applied",
    quick: true,
    changes: [
      {
        file: STORE,
        from: "for (const child of succeeded ? op.success : op.failure) this.checkAgainstState(child, branches);",
        to: `for (const child of (succeeded ? op.success : op.failure).slice(0, 1)) this.checkAgainstState(child, branches);`,
      },
      {
        file: TXN_WRITER,
        from: 'import { assert } from "@trireme/base";',
        to: 'import { TriremeError, assert } from "@trireme/base";',
      },
      {
        file: TXN_WRITER,
        from: "    const live = this.index.live(op.key);\n",
        to: `    if (op.lease !== 0n && !this.index.leases.has(op.lease)) throw new TriremeError("NotFound", "lease not found");
    const live = this.index.live(op.key);
`,
      },
    ],
  },
  {
    name: "revision used twice after restart",
    profile: "snapshots",
    changes: [
      {
        file: STORE,
        from: "store.currentRevision = state.revision;",
        to: "store.currentRevision = Math.max(1, state.revision - 1);",
      },
    ],
  },
  {
    name: "stale term ack marks entries stable",
    profile: "latency",
    changes: [
      {
        file: "raft/src/log.ts",
        from: "      for (const write of this.writes) write.last = Math.min(write.last, keep);\n",
        to: "",
      },
    ],
  },
  {
    name: "recover only up to the commit index",
    quick: true,
    changes: [
      {
        file: "state-store/src/recover.ts",
        from: "index > meta.index);",
        to: "index > meta.index && index <= (contents.hardState?.commit ?? 0));",
      },
    ],
  },
  {
    name: "old members keep running after a recovery",
    quick: true,
    changes: [{ file: "mvcc/src/restore.ts", from: ", ...store.members.list().map(({ id }) => id)]", to: "]" }],
  },
  {
    name: "resend a write without looking for its receipt",
    profile: "apiservers",
    changes: [{ file: APPLIED_ONCE, from: "Buffer.compare(found.value, value) === 0", to: "false" }],
  },
  {
    name: "resend a write that may still commit",
    profile: "apiservers",
    changes: [{ file: APPLIED_ONCE, from: "await this.endEpoch(epoch);", to: "" }],
  },
  {
    name: "report an unresolved write as failed",
    profile: "apiservers",
    changes: [
      { file: APPLIED_ONCE, from: 'new TriremeError("Unknown",', to: 'new TriremeError("ServiceUnavailable",' },
    ],
  },
  {
    name: "accept proposals after an inherited removal",
    profile: "members",
    quick: true,
    changes: [{ file: CORE, from: "this.isLeaving = this.isRemovedBy(tail);", to: "" }],
  },
  {
    name: "keep the ID of a damaged member",
    profile: "damage",
    quick: true,
    changes: [
      {
        file: "state-store/src/membership/membership.ts",
        from: "await this.add(name, [peerUrl], true, check);",
        to: "this.list().find(({ peerURLs }) => peerURLs.includes(peerUrl))!;",
      },
    ],
  },
  {
    name: "ignore the evidence of a rolled-back disk",
    profile: "damage",
    changes: [
      {
        file: "state-store/src/peers/transport.ts",
        from: "if (isBefore(this.recovered,",
        to: "if (false && isBefore(this.recovered,",
      },
    ],
  },
  {
    name: "take a truncated WAL for a torn write",
    profile: "damage",
    changes: [{ file: "state-store/src/wal/read.ts", from: "size < this.segmentBytes", to: "false" }],
  },
  // Regression case: the oracle must distinguish a leader's incarnations within a term to find this bug early.
  {
    name: "ask for votes before fsync",
    profile: "snapshots",
    changes: [{ file: CORE, from: '      case "vote":\n', to: "" }],
  },
];
