/** The steps of `backup enable` and `backup disable`. */
import { writeFileSync } from "node:fs";
import { CONFIGMAPS, type ConfigMap, NODES, type Node, nextStart, parseCronSchedule } from "@trireme/api";
import { errorFrom, reasonOf } from "@trireme/base";
import type { ApiClient } from "@trireme/client";
import { BACKUP_EXCLUDED, SETTINGS_CONFIGMAP, isBackedUpKind, isDriverVolume } from "@trireme/contracts";
import { backUpProject } from "@trireme/operations";
import { withPlace } from "../../shared/errors/classify.ts";
import { CliError, type Problem, cliError } from "../../shared/errors/problem.ts";
import { parseResponse } from "../../lab/local/api.ts";
import { printLine } from "../../kubectl/objects/output.ts";
import type { Progress } from "../../shared/progress.ts";
import { interruptible } from "../../shared/interrupt.ts";
import { listVolumes } from "../../projects/volumes/list.ts";
import {
  PASSWORD,
  chooseCredentials,
  patchSettings,
  readBackupSettings,
  readCredentials,
  writeCredentials,
} from "../../projects/volumes/backup-settings.ts";
import { withRepository } from "./to-repository.ts";

export interface Schedule {
  readonly schedule?: string | undefined;
  readonly every?: string | undefined;
  readonly keepDays?: string | undefined;
}

/** Returns the schedule in cron format, if the options have one. */
export function scheduleOf({ every, schedule }: Schedule): string | undefined {
  // The server rejects a schedule that cannot be parsed.
  const cron = parseCronSchedule(schedule ?? "none");
  if (typeof cron !== "string" && nextStart(cron, () => 0, Date.now()) === undefined) {
    throw cliError("usage", `the schedule "${schedule}" never starts a backup`, {
      fix: "name a day that exists, or use --schedule none for backups only on request",
    });
  }
  if (every === undefined) return schedule;
  const [, count, unit] = /^(\d+)([mh])$/.exec(every) ?? [];
  const minutes = Number(count) * (unit === "h" ? 60 : 1);
  if (minutes < 60 && 60 % minutes === 0) return `*/${minutes} * * * *`;
  if (minutes % 60 === 0 && 1440 % minutes === 0) return `0 ${minutes === 1440 ? 0 : `*/${minutes / 60}`} * * *`;
  throw cliError("usage", `--every ${every} does not divide an hour into minutes, or a day into hours`, {
    fix: "use an interval such as 1m, 15m, 1h or 6h, or --schedule",
  });
}

/** Throws unless the nodes can hold backups for each other. */
export function checkPeers(nodes: readonly Node[]): void {
  if (nodes.length < 2) {
    throw cliError("invalid-request", "backups between machines need a second node", {
      fix: "add a node, or name a repository: `tri backup enable /mnt/backups` or `tri backup enable s3:https://HOST/BUCKET`",
    });
  }
}

/** Turns on the copies between nodes: hourly, unless a schedule has been chosen. */
export async function configurePeers(client: ApiClient, options: Schedule): Promise<void> {
  checkPeers((await client.resource<Node>(NODES).list()).items);
  const stored = await client
    .resource<ConfigMap>(CONFIGMAPS, SETTINGS_CONFIGMAP.namespace)
    .get(SETTINGS_CONFIGMAP.name);
  const schedule = scheduleOf(options) ?? stored.data?.["backup.schedule"] ?? "0 * * * *";
  await patchSettings(client, {
    data: { "backup.peers": "on", "backup.schedule": schedule, "backup.keep-days": options.keepDays },
  });
}

/**
 * Stores a repository and its credentials in the cluster, after it has opened or created the repository with them.
 * Throws if the repository in use is missing: an empty one in its mount point would hide the loss of the backups.
 */
export async function configureRepository(
  client: ApiClient,
  root: string,
  options: Schedule,
): Promise<{ isCreated: boolean }> {
  const data = {
    "backup.repository": root,
    "backup.schedule": scheduleOf(options),
    "backup.keep-days": options.keepDays,
  };
  const { namespace, name } = SETTINGS_CONFIGMAP;
  const dryRun = { body: { data }, headers: { "content-type": "application/merge-patch+json" } };
  parseResponse(await client.raw("PATCH", `/api/v1/namespaces/${namespace}/configmaps/${name}?dryRun=All`, dryRun));
  const { credentials, isGenerated } = chooseCredentials(root, await readCredentials(client), process.env);
  const isInUse = (await readBackupSettings(client)).repository === root;
  const isCreated = await withRepository({ root, credentials }, async (repository) => {
    if (await repository.exists()) return false;
    if (isInUse) {
      throw cliError("backup-failed", "the repository that has the cluster's backups is missing", {
        place: root,
        fix: "mount it or bring it back; to start an empty repository there, run `tri backup disable` first",
      });
    }
    if (isGenerated) {
      // Show and store the password first: a repository without its password is of no use.
      const text = `password of the repository. Write it down and keep it separate from backups:\n\n  ${credentials.get(PASSWORD)}\n\n`;
      await withPlace("stdout", () => writeFileSync(process.stdout.fd, text));
      await writeCredentials(client, credentials);
    }
    await repository.create();
    return true;
  });
  await writeCredentials(client, credentials);
  await patchSettings(client, { data });
  return { isCreated };
}

/** Backs up each project once. This also shows whether its nodes have restic and reach the repository. */
export async function backUpVolumes(client: ApiClient, progress: Progress): Promise<void> {
  const problems: Problem[] = [];
  const namespaces = new Set<string>();
  for (const { claim, volume } of await listVolumes(client)) {
    const { namespace = "", name } = claim.metadata;
    if (volume === undefined || claim.metadata.annotations?.[BACKUP_EXCLUDED] === "true") continue;
    if (isBackedUpKind(volume)) namespaces.add(namespace);
    else {
      const { hostPath } = volume.spec;
      const kind = isDriverVolume(volume) ? "excluded or not written by any pod" : "no local, CSI or NFS file system";
      const reason = hostPath ? `the read-only or excluded path ${hostPath.path}` : kind;
      progress.note(`warning: volume ${namespace}/${name} is ${reason}, and is not backed up`);
    }
  }
  for (const namespace of namespaces) {
    const backUp = (): Promise<unknown> => backUpProject(client, namespace, () => {}, interruptible);
    try {
      // The first attempt may reach the node before the new settings do. One that has made a snapshot is final.
      await progress.step(`back up ${namespace}`, () =>
        backUp().catch((error: unknown) => (reasonOf(error) === "SecondCopyFailed" ? Promise.reject(error) : backUp())),
      );
      printLine(`backup of project ${namespace}`);
    } catch (thrown) {
      problems.push({ id: "backup-failed", place: namespace, message: errorFrom(thrown).message });
    }
  }
  if (problems.length > 0)
    throw new CliError(problems, { outcome: "backups are enabled, but these projects are not saved" });
}
