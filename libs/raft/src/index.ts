/**
 * The Raft core: log replication, elections, membership and linearizable reads in one synchronous class. The design
 * follows etcd-io/raft: messages and ticks go in, {@link Ready} comes out. The core does no I/O and uses no clock or
 * promise.
 *
 * # Caller responsibilities
 *
 * Load the state machine from `initial.snapshot`, then construct {@link Raft} with the state on disk ({@link
 * InitialState}). A new cluster starts from {@link bootstrapState}, a member that joins later from {@link
 * joiningState}. Then run one loop that is never re-entered:
 *
 * 1. Call `tick()` at a fixed interval, `step(message)` for each message from a peer, and `propose`, `readIndex` etc.
 *    for clients. After any of them, and after `storageAppended` and `applied`, call `ready()` until it returns
 *    undefined. Each piece of work is returned only once.
 * 2. **Send** `ready.messages` immediately, without waiting for the write of the same Ready. Keep the order per peer
 *    where possible; lost and duplicated messages are tolerated. For a `snap` message, stream the snapshot data and
 *    call `reportSnapshot(to, ok)` when the stream ends; the receiver verifies and stores the file before it steps the
 *    message. Call `reportUnreachable(peer)` when a stream to a peer breaks.
 * 3. **Write** `ready.append`: install the snapshot if there is one (file durable, state machine replaced), truncate
 *    the log at `entries[0].index`, append the entries, store the hard state, and sync if `mustSync`. Keep the order of
 *    `seq`; one sync may cover several writes. Call `storageAppended(append)` exactly once per durable write, in order.
 *    The core holds back acknowledgements and votes, including the leader's own, until that call. Exit the process on
 *    any I/O error: after a failed fsync the kernel may have dropped the dirty pages, and a second fsync would succeed
 *    without writing them.
 * 4. **Apply** `ready.committedEntries` in order; `empty` and `confChange` entries change no data. Then call
 *    `applied(lastIndex)`, which makes configuration changes take effect.
 * 5. **Serve reads** in `ready.readStates` from state at `index` or later. Fail reads in `readsDropped` and reads
 *    without a response, or retry them with a new `readIndex()` call. Read ids are never reused.
 * 6. **Compact** periodically: write a snapshot of the state machine with the `confState()` of the same applied index.
 *    Once the file is durable, call `snapshotCreated(meta)`, then `compact(index)`, keeping some entries for slow
 *    followers.
 *
 * A forwarded proposal in `ready.proposalsRefused` is in no log and may be proposed again.
 *
 * Report success to a client once its entry, identified by the (term, index) that `propose` returned, is applied. An
 * entry of another term at that index means that the proposal was dropped.
 */
export { type InitialState, type RaftConfig, bootstrapState, joiningState } from "./config.ts";
export { isVoter, membersOf } from "./conf-change.ts";
export { decodeConfChange, encodeConfChange } from "./conf-change-codec.ts";
export { Raft } from "./raft.ts";
export * from "./types.ts";
