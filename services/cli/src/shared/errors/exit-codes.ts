/** The exit codes of `tri`. Scripts depend on them, so a number never changes its meaning. */
export const EXIT = {
  ok: 0,
  failed: 1,
  usage: 2,
  strict: 3,
  unreachable: 4,
  addressChanged: 5,
  serverRemoved: 6,
  incomplete: 7,
  brokenPipe: 141,
} as const;

export type ExitCode = (typeof EXIT)[keyof typeof EXIT];

export const EXIT_MEANINGS: Readonly<Record<ExitCode, string>> = {
  0: "success",
  1: "the command failed",
  2: "the command line is invalid, or a confirmation is missing",
  3: "--strict rejected a compose file with ignored keys",
  4: "no server of the cluster is reachable",
  5: "the address of this machine has changed",
  6: "this server was removed from its cluster, or has lost its store",
  7: "no check of `cluster verify` has failed, but one could not run",
  141: "the reader of the output closed the pipe",
};
