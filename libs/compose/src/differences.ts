/**
 * The intended differences from docker compose. The report of a conversion and docs/compose.md have these words, and
 * test/differential accepts no other difference.
 */
export const DIFFERENCES = {
  files: "files outside of volumes, and the log, start over whenever a container restarts",
  signals: "a container also restarts if a signal kills it, or if its node restarts",
  tasks: "a service without ports or a healthcheck that exits with 0 has completed, and up does not repeat it",
  deployed: "only up changes deployed services; the other commands use them as they were applied",
  copies: "secrets, configs and read-only files are copies, and up replaces the pods after an edit of a configuration",
  writers: "scale refuses a second replica of the only writer of a volume",
  data: "up stops if a mount would no longer show its data",
} as const;
