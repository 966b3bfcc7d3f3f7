/** Runs `tri cluster backup` whenever the cluster's state in the repository is outdated. */
import {
  CONFIGMAPS,
  type ConfigMap,
  PERSISTENTVOLUMES,
  PUSHEDIMAGES,
  type PersistentVolume,
  SECRETS,
} from "@trireme/api";
import type { ConnectedApiserver } from "@trireme/apiserver";
import { isFuture, systemClock as clock } from "@trireme/base";
import * as contracts from "@trireme/contracts";
import type { Logger } from "@trireme/telemetry";
import { runBackupJob } from "./backup-job/client.ts";
import type { ControlConfig } from "./config.ts";

const CHECK_MS = 30_000;
/** The age at which the state is saved without a change of its outline. */
const MAX_AGE_MS = 3600_000;
/** The delay after a failure, and of the other servers behind the leader, which may lack restic or the mount. */
const RETRY_MS = 300_000;

export interface SavedState {
  /** In milliseconds since the epoch. */
  readonly savedAt: number;
  /** When this server first saw a change after `savedAt`. Any earlier time if it saw none. */
  readonly changedAt: number;
}

/** Returns when a server saves the state next. Pure. */
export function dueAt({ savedAt, changedAt }: SavedState, isLeader: boolean): number {
  return (changedAt > savedAt ? changedAt : savedAt + MAX_AGE_MS) + (isLeader ? 0 : RETRY_MS);
}

/** Returns a text that changes with each volume, pushed image and Secret. Each release of a project is a Secret. */
function outlineOf(source: ConnectedApiserver): string {
  const volumes = source.cached(PERSISTENTVOLUMES, "").map(({ object }) => object as PersistentVolume);
  const others = [...source.cached(PUSHEDIMAGES, ""), ...source.cached(SECRETS, "")];
  return JSON.stringify([
    volumes.map((volume) => [volume.spec, contracts.hasHadData(volume), contracts.epochOf(volume)]),
    others.map(({ revision }) => revision),
  ]);
}

/** Returns a function that stops the backups. */
export function startStateBackups(config: ControlConfig, apiserver: ConnectedApiserver, log: Logger): () => void {
  const { hostDir } = config;
  if (hostDir === undefined) return () => undefined;
  const stopping = new AbortController();
  let outline = "";
  let changedAt = 0;
  const check = async (): Promise<void> => {
    const { namespace, name } = contracts.SETTINGS_CONFIGMAP;
    const settings = apiserver.cached(CONFIGMAPS, `${namespace}/${name}`)[0]?.object as ConfigMap | undefined;
    if (contracts.clusterSettings(settings?.data)["backup.repository"] === "") return;
    const recorded = Date.parse(settings?.metadata.annotations?.[contracts.CLUSTER_SAVED] ?? "") || 0;
    const savedAt = isFuture(recorded, clock.now()) ? 0 : recorded;
    const current = outlineOf(apiserver);
    if (current !== outline && changedAt <= savedAt) changedAt = clock.now();
    outline = current;
    if (clock.now() < dueAt({ savedAt, changedAt }, apiserver.holderOf("controllers") === config.name)) return;
    const [problem] = (await runBackupJob(hostDir, { type: "save" }, stopping.signal)).problems;
    if (problem !== undefined) throw new Error(problem);
    log.info("saved the cluster's state");
  };
  const run = async (): Promise<void> => {
    let delayMs = CHECK_MS;
    try {
      await check();
    } catch (err) {
      log.warn("failed to save the cluster's state", { err });
      delayMs = RETRY_MS;
    }
    if (!stopping.signal.aborted) cancel = clock.after(delayMs, () => void run());
  };
  let cancel = clock.after(CHECK_MS, () => void run());
  return () => {
    stopping.abort();
    cancel();
  };
}
