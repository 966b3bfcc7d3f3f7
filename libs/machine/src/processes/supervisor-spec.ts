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
  /** An outdated child keeps running until `needsFile` contains this text. */
  readonly needsText?: string;
  /** Whether the program re-executes itself with extra leading arguments on a configuration reload. */
  readonly addsArguments?: true;
  /** If the child exits with `code`, the supervisor writes `file` and does not restart the child while it exists. */
  readonly final?: { readonly code: number; readonly file: string };
  /** While this file, the `final` one of another child, exists the child is terminated and not started. */
  readonly stopFile?: string;
  /** The child gets SIGHUP when this file changes. */
  readonly reloads?: string;
  /** Scheduling priority, -20 (highest) to 19; ignored without CAP_SYS_NICE. */
  readonly nice?: number;
}

/** Contents of the supervisor's spec file, which is read at startup and on SIGHUP. */
export interface SupervisorSpec {
  readonly name: string;
  readonly children: readonly ChildSpec[];
}

/** Identifies a process even if its pid is reused. `startTime` is field 22 of /proc/PID/stat. */
export interface ProcessId {
  readonly pid: number;
  readonly startTime: string;
}
