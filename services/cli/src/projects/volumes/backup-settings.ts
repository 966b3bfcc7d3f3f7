/** The settings and credentials of backups, as stored in the cluster. */
import { randomBytes } from "node:crypto";
import { CONFIGMAPS, type ConfigMap, SECRETS, type Secret, humanDuration } from "@trireme/api";
import type { ApiClient } from "@trireme/client";
import { BACKUP_SECRET, CLUSTER_SAVED, PRUNE_PROBLEM, SETTINGS_CONFIGMAP, clusterSettings } from "@trireme/contracts";
import { ignoreNotFound } from "../../shared/access/access.ts";
import { cliError } from "../../shared/errors/problem.ts";
import { printable } from "../../kubectl/objects/output.ts";

export const PASSWORD = "RESTIC_PASSWORD";
const S3_KEYS = ["AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY"];
const S3_OPTIONS = ["AWS_SESSION_TOKEN", "AWS_DEFAULT_REGION"];

export interface BackupSettings {
  /** Whether volumes are copied to other nodes. */
  readonly hasPeers?: boolean;
  readonly pruneProblem?: string | undefined;
  /** The directory or bucket, or empty. */
  readonly repository: string;
  readonly schedule: string;
  readonly keepDays: number;
  readonly clusterSavedAt: string | undefined;
}

export type Credentials = ReadonlyMap<string, Buffer>;

export async function readBackupSettings(client: ApiClient): Promise<BackupSettings> {
  const { namespace, name } = SETTINGS_CONFIGMAP;
  const { data, metadata } = await client.resource<ConfigMap>(CONFIGMAPS, namespace).get(name);
  const settings = clusterSettings(data);
  return {
    hasPeers: settings["backup.peers"] === "on",
    pruneProblem: metadata.annotations?.[PRUNE_PROBLEM],
    repository: settings["backup.repository"],
    schedule: settings["backup.schedule"],
    keepDays: settings["backup.keep-days"],
    clusterSavedAt: metadata.annotations?.[CLUSTER_SAVED],
  };
}

/** Applies a merge patch to the cluster's settings. The server validates it. */
export async function patchSettings(client: ApiClient, body: object): Promise<void> {
  const { namespace, name } = SETTINGS_CONFIGMAP;
  await client.resource<ConfigMap>(CONFIGMAPS, namespace).patch(name, { type: "merge", body });
}

export async function readCredentials(client: ApiClient): Promise<Credentials> {
  const secret = await ignoreNotFound(
    client.resource<Secret>(SECRETS, BACKUP_SECRET.namespace).get(BACKUP_SECRET.name),
  );
  return new Map(Object.entries(secret?.data ?? {}).map(([key, value]) => [key, Buffer.from(value, "base64")]));
}

export async function writeCredentials(client: ApiClient, credentials: Credentials): Promise<void> {
  const data = Object.fromEntries([...credentials].map(([key, value]) => [key, value.toString("base64")]));
  const body = { apiVersion: "v1", kind: "Secret", metadata: BACKUP_SECRET, data };
  const secrets = client.resource<Secret>(SECRETS, BACKUP_SECRET.namespace);
  await secrets.patch(BACKUP_SECRET.name, { type: "apply", body, fieldManager: "tri", force: true });
}

/** Returns the S3 keys of the environment, if the repository uses any. */
export function s3Credentials(repository: string, env: Readonly<Record<string, string | undefined>>): Credentials {
  const keys = repository.startsWith("s3:") ? [...S3_KEYS, ...S3_OPTIONS] : [];
  return new Map(keys.flatMap((key) => (env[key] ? [[key, Buffer.from(env[key])]] : [])));
}

/** Returns the credentials for a repository: those of the environment, else the stored ones, else a new password. */
export function chooseCredentials(
  repository: string,
  stored: Credentials,
  env: Readonly<Record<string, string | undefined>>,
): { readonly credentials: Credentials; readonly isGenerated: boolean } {
  const isS3 = repository.startsWith("s3:");
  const credentials = new Map([...stored, ...s3Credentials(repository, env)]);
  if (env[PASSWORD]) credentials.set(PASSWORD, Buffer.from(env[PASSWORD]));
  if (isS3 && !S3_KEYS.every((key) => credentials.has(key)))
    throw cliError("usage", "an S3 repository needs a key", { fix: `set ${S3_KEYS.join(" and ")} for this command` });
  const isGenerated = !credentials.has(PASSWORD);
  if (isGenerated) credentials.set(PASSWORD, Buffer.from(randomBytes(20).toString("hex")));
  return { credentials, isGenerated };
}

/** `now` is in milliseconds since the epoch. */
export function describeSettings(settings: BackupSettings, now: number): string {
  const { hasPeers, pruneProblem, repository, schedule, keepDays, clusterSavedAt } = settings;
  if (repository === "" && !hasPeers) return "Backups are disabled. To enable them: tri backup enable\n";
  const saved = clusterSavedAt ? `saved ${humanDuration(now - Date.parse(clusterSavedAt))} ago` : "no recorded backup";
  const places = [hasPeers && "another node", repository].filter(Boolean).join(" and to ");
  return [
    `Backups go to ${places}, and are kept ${keepDays === -1 ? "forever" : `for ${keepDays} days`}.`,
    repository === ""
      ? "Nothing survives the loss of all machines. For a copy off site: tri backup enable s3:https://HOST/BUCKET"
      : `Cluster state: ${saved}.`,
    `Volumes: saved ${schedule === "none" ? "only on request" : `on the schedule "${schedule}" (UTC)`}.`,
    ...(pruneProblem === undefined ? [] : [`warning: failed to delete expired backups on ${printable(pruneProblem)}`]),
    "",
  ].join("\n");
}
