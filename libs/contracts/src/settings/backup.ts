import { parseCronSchedule } from "@trireme/api";
import { choice, limit, pattern } from "./setting.ts";

/** Secret that holds the restic password and S3 credentials. Its keys are restic environment variable names. */
export const BACKUP_SECRET = { namespace: "kube-system", name: "trireme-backup" } as const;

const DIRECTORY = /^(?:\/[\w.-]+)+$/;
const S3 = /^s3:https?:\/\/[a-z0-9][a-z0-9.-]*(?::\d{1,5})?(?:\/[\w.-]+)+$/;

export const BACKUP_REPOSITORY = pattern(
  (text) => !text.split("/").includes("..") && (DIRECTORY.test(text) || S3.test(text)),
  'a directory that all servers share, such as "/mnt/backups", or "s3:https://HOST/BUCKET"',
  "",
  "Directory or bucket for backups.",
);

export const BACKUP_PEERS = choice(["off", "on"], "off", "Whether each volume is backed up to another node.");

export const BACKUP_SCHEDULE = pattern(
  (text) => text === "none" || typeof parseCronSchedule(text) !== "string",
  'a schedule in cron format, in UTC, or "none"',
  "0 2 * * *",
  "Schedule on which projects are backed up.",
);

export const BACKUP_KEEP_DAYS = limit(1, 3650, 30, "Days after which backups are deleted. The latest one is kept.");
