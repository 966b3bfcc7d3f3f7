import { type ConfigOf, flag } from "@trireme/config";

/** Command line flags of the store. */
export const storeFlags = {
  name: flag.string({ help: "Name of this member, as in --initial-cluster." }),
  dataDir: flag.string({ help: "Directory for the WAL and snapshots." }),
  address: flag.string({ help: "Address to listen on for clients and peers." }),
  initialCluster: flag.map({
    help: "All members as NAME=HOST:PORT of their peer addresses. Used only on the first start.",
  }),
  initialClusterState: flag.choice(["new", "existing"], {
    help: "On the first start: 'new' creates a cluster, 'existing' joins one to which this member was added.",
    default: "new",
  }),
  clusterToken: flag.string({ help: "Distinguishes this cluster from others with the same names and addresses." }),
  hostDir: flag.string({
    help: "Data directory of a server that has been a member. With it, a damaged or empty member replaces itself.",
    optional: true,
  }),
  pkiDir: flag.string({ help: "Directory with the certificates." }),
  heartbeatMs: flag.int({ help: "Heartbeat interval of the leader in ms.", default: 100, min: 10, max: 10_000 }),
  electionMs: flag.int({ help: "Election timeout in ms.", default: 1000, min: 50, max: 50_000 }),
  clientPort: flag.int({ help: "Port for clients.", default: 2379, min: 1, max: 65_535 }),
  peerPort: flag.int({ help: "Port for peers.", default: 2380, min: 1, max: 65_535 }),
  metricsPort: flag.int({ help: "Port for metrics and health checks.", default: 2381, min: 1, max: 65_535 }),
  walSegmentBytes: flag.int({ help: "Size of a WAL segment in bytes.", default: 64 * 1024 * 1024, min: 4096 }),
  snapshotBytes: flag.int({
    help: "Bytes of WAL after which a snapshot is written (more when the state is larger).",
    default: 24 * 1024 * 1024,
    min: 4096,
  }),
  trailingEntries: flag.int({
    help: "Log entries kept after a snapshot (up to 8 MiB), so that slow followers need no snapshot.",
    default: 5000,
    min: 0,
  }),
  quotaBytes: flag.int({
    help: "Size of the live keys in bytes at which the NOSPACE alarm rejects writes, until keys are deleted.",
    default: 1024 * 1024 * 1024,
    min: 1024 * 1024,
  }),
  reserveBytes: flag.int({
    help: "Disk space in bytes that is set aside for the WAL, so that deletions work on a full disk.",
    default: 16 * 1024 * 1024,
    min: 0,
  }),
  corruptionCheckMs: flag.int({ help: "Interval of the corruption check in ms; 0 disables it.", default: 60_000 }),
  autoCompactMs: flag.int({ help: "Retention of history in ms; 0 disables this limit.", default: 300_000 }),
  autoCompactBytes: flag.int({
    help: "Maximum history in bytes (more when the live keys are large); 0 disables this limit.",
    default: 16 * 1024 * 1024,
    min: 0,
  }),
};

export type StoreConfig = ConfigOf<typeof storeFlags>;

/** All command line flags: the member flags plus those of the operations on files. */
export const programFlags = {
  ...storeFlags,
  found: flag.boolean({
    help: "Creates the data directory of a founding member of --initial-cluster, and exits.",
    default: false,
  }),
  restoreFrom: flag.string({
    help: "Creates the data directory of a new single-member cluster from this backup file, and exits.",
    optional: true,
  }),
  exportTo: flag.string({
    help: "Writes a backup of --data-dir to this file, prints its description as JSON, and exits. Needs no quorum.",
    optional: true,
  }),
  leaveBehind: flag.list({
    help: "With --restore-from: keys, or prefixes ending in / or -, to omit. {member} stands for the name of each old member.",
    default: [],
  }),
};
