import {
  CRONJOBS,
  DAEMONSETS,
  DEPLOYMENTS,
  HEALTHREPORTS,
  type HealthReport,
  JOBS,
  type KubeObject,
  type Node,
  PERSISTENTVOLUMECLAIMS,
  PODS,
  REPLICASETS,
  type Resource,
  STATEFULSETS,
  isNodeReady,
  jsonEqual,
} from "@trireme/api";
import { ignoring, untilNextPeriod } from "@trireme/base";
import type { UsageCache } from "@trireme/bus";
import type { Change, Informer } from "@trireme/controller";
import {
  type ListedCredential,
  MOVE_LEASE,
  ORPHANED_FOLDERS,
  PROJECT_LABEL,
  REJECTED_INGRESSES,
  SECOND_SERVERS,
  SETTINGS_CONFIGMAP,
  SET_ASIDE,
  USERS_NAMESPACE,
  budgetOf,
  copyMarkOf,
  isMemberHeartbeat,
  isSettingsConfigMap,
} from "@trireme/contracts";
import {
  CLUSTER_NAMESPACE,
  type Certificate,
  type Evidence,
  type HealthFacts,
  type Memory,
  type ServedHost,
  type ServerSample,
  decideReport,
} from "@trireme/health";
import { SAFEGUARDS_FORMAT } from "@trireme/pki";
import {
  type ControllerContext,
  type Outcome,
  type ReconcilerSpec,
  combineSubscriptions,
  recordEvent,
} from "../../shared/context.ts";
import { withKind } from "../../shared/ownership.ts";
import { isReadByAllServers } from "../../shared/storage-format.ts";
import { alertEvents } from "./alert-events.ts";
import { CertificateSampler } from "./certificate-sampler.ts";
import { Prober } from "./prober.ts";
import { type FaultSources, loadsOf, routeFaultsOf, routesOf } from "./routes.ts";
import { ServerSampler } from "./server-sampler.ts";

export interface HealthSources extends FaultSources {
  readonly usage: Pick<UsageCache, "demand" | "node" | "recentTraffic" | "traffic">;
  readonly certificates: (namespace: string) => readonly Certificate[];
  readonly servedHosts: (namespace: string) => readonly ServedHost[];
  readonly rollbackRefusal: (namespace: string) => string | undefined;
  /** Passes the evidence of all machines to a listener, until the returned function is called. */
  readonly watchEvidence: (listener: (evidence: ReadonlyMap<string, Evidence>) => void) => () => void;
}

/** The changes of this time share one decision and one write for each namespace. It grows with the number of pods. */
const BATCH = { minMs: 1_000, maxMs: 10_000, msPerPod: 2 };
/** How often facts without events are read: responses, disks and servers, and the age of backups and certificates. */
const RECHECK_MS = { failing: 5_000, loads: 5_000, samples: 10_000, other: 30_000 };
/** A server that starts this soon after the creation of the cluster is not restarting. */
const CREATION_MS = 30_000;

/** Writes the HealthReport of each namespace. Queue keys are namespaces. */
export class HealthController implements ReconcilerSpec {
  readonly name = "health";
  readonly workers = 2;
  private readonly context: ControllerContext;
  private readonly sources: HealthSources;
  private readonly prober: Prober;
  private readonly servers: ServerSampler;
  private readonly clientCertificates: CertificateSampler;
  private readonly startedAt: number;
  private readonly memories = new Map<string, Memory>();
  /** Cached until a node changes. */
  private nodes: ReadonlyMap<string, Node> | undefined;
  private evidence: ReadonlyMap<string, Evidence> = new Map();
  private enqueue: (namespace: string) => void = () => undefined;

  constructor(context: ControllerContext, sources: HealthSources) {
    this.context = context;
    this.sources = sources;
    this.prober = new Prober(context);
    this.servers = new ServerSampler(context);
    this.clientCertificates = new CertificateSampler(context);
    this.startedAt = context.clock.now();
  }

  watch(enqueue: (key: string) => void): () => void {
    const { caches, clock } = this.context;
    const changed = new Set<string>();
    let cancel: (() => void) | undefined;
    const flush = (): void => {
      cancel = undefined;
      for (const namespace of changed) enqueue(namespace);
      changed.clear();
    };
    const mark = (namespace = CLUSTER_NAMESPACE): void => {
      changed.add(namespace);
      cancel ??= clock.after(
        Math.min(BATCH.maxMs, Math.max(BATCH.minMs, BATCH.msPerPod * caches.pods.list().length)),
        flush,
      );
    };
    const markAll = (): void => [CLUSTER_NAMESPACE, ...this.memories.keys()].forEach((one) => mark(one));
    const { clones, cronJobs, daemonSets, deployments, healthReports, ingresses, jobs, pods, projects } = caches;
    const { channels, services, statefulSets, warnings } = caches;
    const local = [clones, cronJobs, daemonSets, deployments, healthReports, ingresses, jobs, pods, projects];
    this.enqueue = enqueue;
    return combineSubscriptions(
      ...[...local, channels, services, statefulSets, warnings].map((informer: Informer<KubeObject>) =>
        informer.onChange(({ object, old }) => isMemberHeartbeat(object, old) || mark(object.metadata.namespace)),
      ),
      caches.leases.onChange(({ object: { metadata } }) => metadata.name === MOVE_LEASE && mark(metadata.namespace)),
      caches.serviceAccounts.onChange(({ object: { metadata } }) => {
        if (metadata.namespace === USERS_NAMESPACE) mark(metadata.labels?.[PROJECT_LABEL]);
      }),
      // An autoscaler also writes each new reading.
      caches.autoscalers.onChange(({ object, old }) => {
        const outline = (one: typeof old): unknown => [one?.spec, one?.status?.conditions?.map(({ reason }) => reason)];
        if (old === undefined || !jsonEqual(outline(object), outline(old))) mark(object.metadata.namespace);
      }),
      caches.backups.onChange(({ object }) =>
        [object.metadata.namespace, CLUSTER_NAMESPACE].forEach((one) => mark(one)),
      ),
      caches.volumes.onChange(({ object }) =>
        [object.spec.claimRef?.namespace, CLUSTER_NAMESPACE].forEach((one) => mark(one)),
      ),
      caches.namespaces.onChange(({ object, old }) => {
        if (object.metadata.deletionTimestamp || budgetOf(object).disk !== budgetOf(old).disk)
          mark(object.metadata.name);
      }),
      caches.nodes.onChange((change) => {
        if (!isRelevant(change)) return;
        this.nodes = undefined;
        markAll();
      }),
      this.sources.watchEvidence((evidence) => {
        const hasChanged = (name: string): boolean => !isSameEvidence(evidence.get(name), this.evidence.get(name));
        if ([...evidence.keys()].some(hasChanged)) markAll();
        this.evidence = evidence;
      }),
      caches.endpointSlices.onChange(({ key }) => key === "default/kubernetes" && mark()),
      caches.configMaps.onChange(({ object }) => isSettingsConfigMap(object) && markAll()),
      // Alerts refer to those of the cluster.
      healthReports.onChange(({ object, old }) => {
        if (object.metadata.name === CLUSTER_NAMESPACE && !jsonEqual(object.alerts, old?.alerts)) markAll();
      }),
      () => {
        cancel?.();
        this.enqueue = () => undefined;
        this.nodes = undefined;
        this.evidence = new Map();
        this.memories.clear();
        this.prober.clear();
      },
    );
  }

  async reconcile(namespace: string): Promise<Outcome | void> {
    const { healthReports, namespaces } = this.context.caches;
    const metadata = namespaces.get("", namespace)?.metadata;
    if (metadata === undefined || metadata.deletionTimestamp !== undefined) {
      this.prober.results(namespace, { sites: [], pods: [] }, () => undefined);
      // The namespace controller would delete the report only after the pods, which a lost node keeps.
      if (healthReports.get(namespace, namespace))
        await ignoring("NotFound", this.context.client.resource(HEALTHREPORTS, namespace).delete(namespace));
      return void this.memories.delete(namespace);
    }
    const sample = namespace === CLUSTER_NAMESPACE ? await this.servers.sample() : undefined;
    const clientCertificates = sample ? await this.clientCertificates.sample() : [];
    const previous = healthReports.get(namespace, namespace);
    const facts = this.factsOf(namespace, sample, clientCertificates);
    const { applications, memory, wakeAt, ...found } = decideReport(facts, previous, this.memories.get(namespace));
    // Copies of projects raise no alerts.
    const isCopy = copyMarkOf({ metadata }) !== undefined;
    const alerts = isCopy ? [] : found.alerts;
    const safeguards = isCopy || !isReadByAllServers(this.context.caches, SAFEGUARDS_FORMAT) ? [] : found.safeguards;
    this.memories.set(namespace, memory);
    const { certificates, probation } = found;
    const isSame = jsonEqual(
      [applications, alerts, certificates, safeguards],
      [previous?.applications ?? [], previous?.alerts ?? [], previous?.certificates ?? [], previous?.safeguards ?? []],
    );
    if (!isSame || !jsonEqual(probation, previous?.probation)) {
      const report = {
        metadata: previous?.metadata ?? { name: namespace, namespace },
        applications,
        alerts,
        ...(certificates.length > 0 && { certificates }),
        ...(safeguards.length > 0 && { safeguards }),
        ...(probation && { probation }),
      };
      // The watch event of a conflicting write requeues the namespace.
      await ignoring(
        ["AlreadyExists", "Conflict", "NotFound"],
        this.publish(withKind(HEALTHREPORTS, report), previous),
      );
    }
    const periodMs = recheckMs(facts);
    // The sample wakes each server's processes, which costs least while their other periodic work runs.
    const delayMs = Math.min(wakeAt - facts.now, sample ? untilNextPeriod(this.context.clock, periodMs) : periodMs);
    return delayMs === Infinity ? undefined : { requeueAfterMs: Math.min(delayMs, 3_600_000) };
  }

  /** Records events only after the write, whose precondition shows that `previous` was not stale. */
  private async publish(report: HealthReport, previous: HealthReport | undefined): Promise<void> {
    await this.write(report);
    for (const event of alertEvents(previous?.alerts ?? [], report.alerts ?? [])) {
      recordEvent(this.context.events, report, event);
    }
  }

  private async write(report: HealthReport): Promise<unknown> {
    const { name, resourceVersion } = report.metadata;
    const reports = this.context.client.resource<HealthReport>(HEALTHREPORTS, name);
    if (resourceVersion === undefined) return reports.create(report);
    const { alerts, applications, certificates, safeguards } = report;
    const isEmpty = [alerts, applications, certificates, safeguards].every((list) => !list?.length);
    return isEmpty ? reports.delete(name, { preconditions: { resourceVersion } }) : reports.update(report);
  }

  private factsOf(
    namespace: string,
    sample: ServerSample | undefined,
    clientCertificates: readonly ListedCredential[],
  ): HealthFacts {
    const { caches, clock } = this.context;
    const { certificates, rollbackRefusal, servedHosts, usage } = this.sources;
    const { evidence, prober } = this;
    const list = <T extends KubeObject>(resource: Resource<T>, informer: Informer<T>): T[] =>
      informer.list(namespace).map((one) => (one.kind === resource.kind ? one : withKind(resource, one)));
    const nodes = (this.nodes ??= new Map(caches.nodes.list().map((node) => [node.metadata.name, node])));
    const claims = list(PERSISTENTVOLUMECLAIMS, caches.claims);
    const isTerminating = (name = ""): boolean => Boolean(caches.namespaces.get("", name)?.metadata.deletionTimestamp);
    const createdAt = Date.parse(caches.namespaces.get("", CLUSTER_NAMESPACE)?.metadata.creationTimestamp ?? "");
    return {
      namespace,
      now: clock.now(),
      restartedAt: this.startedAt > createdAt + CREATION_MS ? this.startedAt : undefined,
      workloads: [
        ...list(DEPLOYMENTS, caches.deployments),
        ...list(STATEFULSETS, caches.statefulSets),
        ...list(DAEMONSETS, caches.daemonSets),
        ...list(CRONJOBS, caches.cronJobs),
        ...list(JOBS, caches.jobs),
      ],
      pods: list(PODS, caches.pods),
      replicaSets: list(REPLICASETS, caches.replicaSets),
      claims,
      volumes: claims.flatMap(({ metadata, spec }) => {
        // A claim can name the volume of another tenant.
        const volume = caches.volumes.get("", spec.volumeName ?? "");
        return volume !== undefined && volume.spec.claimRef?.uid === metadata.uid ? volume : [];
      }),
      diskBudget: budgetOf(caches.namespaces.get("", namespace)).disk,
      events: caches.warnings.list(namespace),
      project: caches.projects.get(namespace, namespace),
      backups: caches.backups.list(namespace),
      clones: caches.clones.list(namespace),
      channels: caches.channels.list(namespace),
      accounts: caches.serviceAccounts
        .list(USERS_NAMESPACE)
        .filter(({ metadata }) => metadata.labels?.[PROJECT_LABEL] === namespace),
      moveLease: caches.leases.get(namespace, MOVE_LEASE),
      rollbackRefusal: rollbackRefusal(namespace),
      autoscalers: caches.autoscalers.list(namespace),
      loads: loadsOf(caches, usage, namespace),
      routes: routesOf({ caches, usage, prober, evidence }, namespace, () => this.enqueue(namespace)),
      routeFaults: routeFaultsOf(caches, this.sources, namespace),
      certificates: certificates(namespace),
      servedHosts: servedHosts(namespace),
      nodes,
      evidence,
      settings: caches.configMaps.get(SETTINGS_CONFIGMAP.namespace, SETTINGS_CONFIGMAP.name),
      clusterAlerts: caches.healthReports.get(CLUSTER_NAMESPACE, CLUSTER_NAMESPACE)?.alerts ?? [],
      ...(namespace === CLUSTER_NAMESPACE && {
        cluster: {
          servers: caches.endpointSlices.get("default", "kubernetes")?.endpoints ?? [],
          sample,
          clientCertificates,
          disks: new Map(Array.from(nodes.keys(), (name) => [name, usage.node(name)?.disk])),
          backups: caches.backups.list(),
          volumes: caches.volumes.list().filter(({ spec }) => !isTerminating(spec.claimRef?.namespace)),
        },
      }),
    };
  }
}

function recheckMs(facts: HealthFacts): number {
  const { autoscalers, certificates, cluster, events, loads, routeFaults, routes, servedHosts, volumes } = facts;
  if (routes.some(({ probes }) => probes.some(({ required, visits }) => visits.some(({ grade }) => grade < required))))
    return RECHECK_MS.failing;
  if (cluster === undefined && loads.length > 0) return RECHECK_MS.loads;
  const sampled = routes.length + routeFaults.length + certificates.length + autoscalers.length;
  if (cluster !== undefined || sampled > 0) return RECHECK_MS.samples;
  return volumes.length + events.length + servedHosts.length > 0 ? RECHECK_MS.other : Infinity;
}

/** Offsets of clocks vary, and are read with the other samples. */
function isSameEvidence(a: Evidence | undefined, b: Evidence | undefined): boolean {
  return JSON.stringify({ ...a, offsetMs: 0 }) === JSON.stringify({ ...b, offsetMs: 0 });
}

/** Nodes also write their status when nothing has changed. */
function isRelevant({ type, object, old }: Change<Node>): boolean {
  const outline = (node: Node): unknown => [
    isNodeReady(node),
    node.spec?.unschedulable ?? false,
    node.metadata.annotations?.[SET_ASIDE] ?? "",
    node.metadata.annotations?.[ORPHANED_FOLDERS] ?? "",
    node.metadata.annotations?.[SECOND_SERVERS] ?? "",
    node.metadata.annotations?.[REJECTED_INGRESSES] ?? "",
    node.status?.conditions?.map(({ status, reason }) => `${status} ${reason}`) ?? [],
  ];
  return type !== "modified" || !jsonEqual(outline(object), outline(old!));
}
