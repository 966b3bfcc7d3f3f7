import { PROJECTCLONES, type ProjectClone, isNodeReady, parseQuantity } from "@trireme/api";
import { ignoring } from "@trireme/base";
import type { UsageCache } from "@trireme/bus";
import { hasBackups, isSettingsConfigMap, skipsVerification, verificationOf } from "@trireme/contracts";
import type { ControllerContext, Outcome, ReconcilerSpec } from "../../shared/context.ts";
import { settingsIn } from "../../shared/settings.ts";
import { INTERVAL_MS, nextVerification } from "./schedule.ts";

/** Requests the periodic verifications of backups, at most one in each interval. */
export class VerificationScheduler implements ReconcilerSpec {
  readonly name = "verification";
  readonly workers = 1;
  private readonly context: ControllerContext;
  private readonly usage: UsageCache;

  constructor(context: ControllerContext, usage: UsageCache) {
    this.context = context;
    this.usage = usage;
  }

  watch(enqueue: (key: string) => void): () => void {
    return this.context.caches.configMaps.onChange(({ key, object }) => isSettingsConfigMap(object) && enqueue(key));
  }

  async reconcile(): Promise<Outcome | void> {
    const { caches, client, clock } = this.context;
    const settings = settingsIn(caches);
    const days = settings["backup.verify-days"];
    const now = clock.now();
    if (days === 0 || !hasBackups(settings)) return;
    const nodes = caches.nodes
      .list()
      .filter(isNodeReady)
      .map(({ metadata: { name }, status }) => ({
        name,
        capacity: parseQuantity(status?.capacity?.["memory"] ?? "0").value,
        allocatable: parseQuantity(status?.allocatable?.["memory"] ?? "0").value,
        sample: this.usage.node(name),
      }));
    const workloads = [caches.deployments, caches.statefulSets, caches.daemonSets, caches.cronJobs];
    const projects = caches.projects
      .list()
      .filter(({ metadata }) => !workloads.some((informer) => informer.list(metadata.name).some(skipsVerification)));
    const lists = { projects, clones: caches.clones.list(), volumes: caches.volumes.list() };
    const project = nextVerification({ ...lists, nodes, days, now });
    if (project !== undefined) {
      // The name follows from the time, so a stale cache cannot create a second one.
      const clone = verificationOf(project, Math.floor(now / INTERVAL_MS).toString(36));
      await ignoring("AlreadyExists", client.resource<ProjectClone>(PROJECTCLONES, project).create(clone));
    }
    return { requeueAfterMs: INTERVAL_MS };
  }
}
