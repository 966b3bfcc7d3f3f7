/** A process that a supervisor runs. */
export interface ChildSpec {
  readonly name: string;
  readonly command: readonly string[];
  readonly env?: Readonly<Record<string, string>>;
  readonly logFile: string;
  /** Contains `{pid, startTime}`, so that a restarted supervisor can adopt the child. */
  readonly pidFile: string;
  /** While this file exists the child is not started. Send SIGHUP to the supervisor after deleting it. */
  readonly holdFile?: string;
  /** The child is started only while this file exists. */
  readonly needsFile?: string;
  /** Whether a restart closes the connections of clients. An upgrade then leaves the child running. */
  readonly holdsConnections?: true;
  /** If the child exits with `code`, the supervisor writes `file` and does not restart the child while it exists. */
  readonly final?: { readonly code: number; readonly file: string };
  /** While this file, the `final` one of another child, exists the child is terminated and not started. */
  readonly stopFile?: string;
  /** The child gets SIGHUP when this file changes. */
  readonly reloads?: string;
  /** Scheduling priority, -20 (highest) to 19; ignored without CAP_SYS_NICE. */
  readonly nice?: number;
  /** Without one, the child has the user and the privileges of the supervisor. */
  readonly sandbox?: Sandbox | undefined;
}

/** The user of a process, and all that it sees of a data directory. Files and folders are relative to `dir`. */
export interface Sandbox {
  /** The ID of the user and of its group. */
  readonly user: number;
  readonly dir: string;
  /** Files that it reads. None may be in or below a folder with outputs. */
  readonly inputs?: readonly string[];
  /** Files that it reads and replaces. All are in one folder. */
  readonly outputs?: readonly string[];
  /** Folders that it reads, and root writes. */
  readonly reads?: readonly string[];
  /** Folders that belong to it. */
  readonly owns?: readonly string[];
  /** The absolute path of the bundles, if it runs one. */
  readonly bundles?: string;
  /** For ports below 1024, or for the blocks that ext4 reserves for root. Omitted if the supervisor lacks it. */
  readonly capability?: "net_bind_service" | "sys_resource";
}

/** A command that the supervisor runs for each connection to a Unix socket. */
export interface JobSpec {
  readonly socket: string;
  readonly command: readonly string[];
}

/** Raised when a supervisor of an older release cannot run the specs of this one. */
export const SPEC_VERSION = 2;

/** Contents of the supervisor's spec file, which is read at startup and on SIGHUP. */
export interface SupervisorSpec {
  readonly name: string;
  readonly children: readonly ChildSpec[];
  readonly job?: JobSpec;
  /** The data directory of a server whose firewalls the supervisor keeps open. On a node, the agent does. */
  readonly firewallsOf?: string;
}

/** Identifies a process even if its pid is reused. `startTime` is field 22 of /proc/PID/stat. */
export interface ProcessId {
  readonly pid: number;
  readonly startTime: string;
}
