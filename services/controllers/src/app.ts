import { ActorSystem } from "@trireme/actor";
import { AssertionError, errorFrom, hasCode } from "@trireme/base";
import { UsageCache } from "@trireme/bus";
import {
  type ComponentClients,
  type Controller,
  Leadership,
  clockReadingOf,
  createController,
  createEventRecorder,
  createInformerFactory,
  waitForFreshCaches,
} from "@trireme/controller";
import { type ControllerAccount, controllerUser } from "@trireme/contracts";
import { RetentionClock } from "@trireme/system";
import type { Page } from "@trireme/telemetry";
import { AcmeController } from "./network/acme/controller.ts";
import { ClusterDnsController } from "./network/clusterdns/controller.ts";
import { AggregationController } from "./cluster/clusterrole/controller.ts";
import { type ControllerContext, type ReconcilerSpec, addIndexes } from "./shared/context.ts";
import { CustomResources } from "./shared/custom-resources.ts";
import { CloneController } from "./workloads/clone/controller.ts";
import { VerificationScheduler } from "./workloads/clone/scheduler.ts";
import { CronJobController } from "./workloads/cronjob/controller.ts";
import { DaemonSetController } from "./workloads/daemonset/controller.ts";
import { DependencyController } from "./workloads/dependency/controller.ts";
import { DeploymentController } from "./workloads/deployment/controller.ts";
import { DisruptionController } from "./workloads/disruption/controller.ts";
import { EndpointsController } from "./network/endpoints/controller.ts";
import { EndpointSliceController } from "./network/endpointslice/controller.ts";
import { MAX_CACHE_LAG_MS } from "./shared/freshness.ts";
import { AttachDetachController } from "./storage/attachment/controller.ts";
import { BackupController } from "./storage/backup/controller.ts";
import { EphemeralVolumeController } from "./storage/ephemeral/controller.ts";
import { EpochController } from "./storage/epoch/controller.ts";
import { GenerationController } from "./storage/generation/controller.ts";
import { GarbageCollector } from "./cluster/garbage/controller.ts";
import { HealthController } from "./cluster/health/controller.ts";
import { watchMonitors } from "./cluster/health/monitors.ts";
import { RollbackController } from "./cluster/health/rollback.ts";
import { AutoscalerController } from "./workloads/horizontalpodautoscaler/controller.ts";
import { type Informers, createInformers } from "./shared/informers.ts";
import { IngressController } from "./network/ingress/controller.ts";
import { JobController } from "./workloads/job/controller.ts";
import { OrphanedJobPods } from "./workloads/job/orphans.ts";
import { LoadBalancerController } from "./network/loadbalancer/controller.ts";
import { MembersController } from "./workloads/members/controller.ts";
import { MonitoringController } from "./cluster/monitoring/controller.ts";
import { NamespaceController } from "./cluster/namespace/controller.ts";
import { NodeController } from "./cluster/node/controller.ts";
import { NotificationController } from "./cluster/notification/controller.ts";
import { TokenController } from "./cluster/serviceaccount/token-controller.ts";
import { RestoreController } from "./storage/restore/controller.ts";
import { FailoverController } from "./storage/restore/failover.ts";
import { HandOverController } from "./storage/restore/hand-over.ts";
import { RecoveryController } from "./storage/restore/recovery.ts";
import { createVolumeControllers } from "./storage/persistentvolume/controller.ts";
import { type ActorHost, ProjectController } from "./workloads/project/controller.ts";
import { ReplicaSetController, ReplicationManager } from "./workloads/replicaset/controller.ts";
import { ResourceQuotaController } from "./cluster/resourcequota/controller.ts";
import {
  type RootCa,
  createRootCaController,
  createServiceAccountController,
} from "./cluster/serviceaccount/controller.ts";
import { SpreadController } from "./workloads/spread/controller.ts";
import { StatefulSetController } from "./workloads/statefulset/controller.ts";
import { readState, statePage } from "./cluster/statemetrics/page.ts";

export interface ControllersOptions extends Omit<ComponentClients, "disconnect"> {
  readonly clusterName?: string;
  /** The file of the {@link RetentionClock}. */
  readonly retentionFile?: string | undefined;
  /** The program that publishes the records of DNS-01 challenges. */
  readonly dnsHook?: string | undefined;
  readonly serviceCidr: string;
  readonly rootCa: RootCa;
  readonly defaultTolerationSeconds: number;
  /** Whether health is checked with the monitors of the machines. Simulated machines have none. */
  readonly hasMonitors?: boolean;
}

/** The controllers of one server. They run only while the server is the leader, like most of their informers. */
export interface ControllersApp {
  start(): void;
  stop(): Promise<void>;
  readonly leadership: Pick<Leadership, "isLeader" | "holder">;
  /** Object state metrics (kube_*). Empty unless this server is the leader. */
  readonly state: Page;
}

/** Creates a server's controllers. Call `start` to run them. */
export function createControllersApp(options: ControllersOptions): ControllersApp {
  const { bus, clock, defaultTolerationSeconds, log, registry, identity, prng } = options;
  const client = options.connect(() => leadership.fence());
  const factory = createInformerFactory({ client, ...(bus === undefined ? {} : { bus }), clock, log, registry });
  const informers = createInformers(factory);
  addIndexes(informers);
  const events = createEventRecorder({ client, component: "trireme-controllers", host: identity, clock, log });
  const usage = new UsageCache(clock);
  const retention = createRetentionClock(informers, options);
  // Each controller writes as its own ServiceAccount and records events under the upstream component name.
  const contextOf = (account: ControllerAccount, component: string = account): ControllerContext => ({
    client: client.as(controllerUser(account)),
    caches: informers,
    catchUp: (sources) => waitForFreshCaches(client, sources, undefined, clock, MAX_CACHE_LAG_MS),
    clock,
    cutoff: retention.cutoff,
    prng,
    events: events.withComponent(component),
    log,
  });
  const nodes = new NodeController(contextOf("node-controller"), { bus, defaultTolerationSeconds });
  const custom = new CustomResources({ client, definitions: informers.definitions, clock, log });
  const system = new ActorSystem({ component: "controllers", clock, log, registry });
  const host: ActorHost = { system, onFenced: () => leadership.fenced() };
  const projects = new ProjectController(contextOf("project-controller"), host);
  const reconcilers = [...createReconcilers(contextOf, informers, custom, nodes, usage, options), projects];
  const controllers = createControllers(reconcilers, factory.synced(), host, options);
  // Standby servers track node health too, so that a failover does not restart the grace period of a failed node.
  const standBy = (): void => {
    factory.stop();
    informers.nodes.start();
    informers.leases.start();
  };
  const leadership = new Leadership({
    name: "controllers",
    identity,
    leases: options.leases,
    catchUp: async (signal, revision) => {
      factory.start();
      await factory.synced();
      await waitForFreshCaches(client, cachesBehind(informers, revision), signal, clock);
    },
    onStartedLeading() {
      nodes.startTerm();
      for (const controller of controllers) controller.start();
    },
    onStoppedLeading() {
      for (const controller of controllers) void controller.stop();
    },
    onStandby: standBy,
    clock,
    log,
    registry,
  });
  const cleanups: (() => void)[] = [];

  return {
    leadership,
    state: statePage(
      () => leadership.isLeader,
      () => readState(informers, factory.reads()),
    ),
    start() {
      retention.start();
      cleanups.push(nodes.trackHealth());
      if (bus !== undefined) cleanups.push(usage.subscribe(bus, registry));
      standBy();
      leadership.start();
    },
    async stop() {
      await leadership.stop();
      await Promise.all(controllers.map((controller) => controller.stop()));
      for (const cleanup of cleanups.splice(0)) cleanup();
      events.stop();
      factory.stop();
      client.close();
      await retention.stop();
    },
  };
}

/** Creates a retention clock that also observes the clocks of the other machines. */
function createRetentionClock(
  { leases }: Informers,
  { clock, log, retentionFile }: ControllersOptions,
): RetentionClock {
  const retention = new RetentionClock({ file: retentionFile, clock, log });
  leases.onChange(({ object, old }) => retention.observe(clockReadingOf(object, old) ?? clock.now()));
  return retention;
}

/** Returns the caches that may lack writes before `revision`, except CRDs, whose list can have tens of megabytes. */
function cachesBehind({ collected, definitions }: Informers, revision: number): Informers["collected"] {
  return collected.filter(({ informer }) => informer !== definitions && informer.revision < revision);
}

/** Returns a controller for each reconciler. A failed assertion is logged, and its key is retried like any other. */
export function createControllers(
  reconcilers: readonly ReconcilerSpec[],
  synced: Promise<void>,
  { system, onFenced }: ActorHost,
  { clock, log, registry }: Pick<ControllersOptions, "clock" | "log" | "registry">,
): readonly Controller[] {
  const report = (thrown: unknown, key: string): never => {
    if (hasCode(thrown, "Fenced")) onFenced();
    if (!(thrown instanceof AssertionError)) throw thrown;
    // The state is durable, so each leader that exited would fail in the same way, and end the controllers of all.
    log.error("reconcile refused", { key, err: thrown });
    throw errorFrom(thrown);
  };
  return reconcilers.map((reconciler) =>
    createController({
      name: reconciler.name,
      workers: reconciler.workers,
      sources: [{ synced, subscribe: (enqueue) => reconciler.watch(enqueue) }],
      reconcile: (key, signal) => reconciler.reconcile(key, signal).catch((thrown: unknown) => report(thrown, key)),
      system,
      clock,
      log,
      registry,
    }),
  );
}

function createReconcilers(
  contextOf: (account: ControllerAccount, component?: string) => ControllerContext,
  informers: Informers,
  custom: CustomResources,
  nodes: NodeController,
  usage: UsageCache,
  { clusterName = "", dnsHook, hasMonitors, serviceCidr, rootCa }: ControllersOptions,
): readonly ReconcilerSpec[] {
  const balancers = new LoadBalancerController(contextOf("service-controller"));
  const ingresses = new IngressController(contextOf("ingress-controller"));
  const acme = new AcmeController(contextOf("acme-controller"), dnsHook);
  const rollbacks = new RollbackController(contextOf("project-controller"));
  return [
    new DeploymentController(contextOf("deployment-controller")),
    new ReplicaSetController(contextOf("replicaset-controller")),
    new SpreadController(contextOf("replicaset-controller", "spread-controller")),
    new ReplicationManager(contextOf("replication-controller")),
    new DaemonSetController(contextOf("daemon-set-controller", "daemonset-controller")),
    new StatefulSetController(contextOf("statefulset-controller")),
    new MembersController(contextOf("members-controller")),
    new JobController(contextOf("job-controller")),
    new OrphanedJobPods(contextOf("job-controller")),
    new CronJobController(contextOf("cronjob-controller")),
    new CloneController(contextOf("clone-controller")),
    new VerificationScheduler(contextOf("clone-controller"), usage),
    new DependencyController(contextOf("dependency-controller")),
    new EndpointSliceController(contextOf("endpointslice-controller")),
    new EndpointsController(contextOf("endpoint-controller")),
    nodes,
    new GarbageCollector(contextOf("generic-garbage-collector"), informers.collected, custom),
    new NotificationController(contextOf("notification-controller"), { clusterName, serviceCidr }),
    new NamespaceController(contextOf("namespace-controller")),
    new ClusterDnsController(contextOf("cluster-dns-controller"), serviceCidr),
    new MonitoringController(contextOf("monitoring-controller")),
    balancers,
    acme,
    new HealthController(contextOf("health-controller"), {
      usage,
      certificates: (namespace) => acme.overdue(namespace),
      servedHosts: (namespace) => ingresses.hostsOf(namespace),
      rollbackRefusal: (namespace) => rollbacks.refusalOf(namespace),
      ingressFaults: (namespace) => ingresses.faultsOf(namespace),
      isPending: (service) => balancers.isPending(service),
      watchEvidence: (listener) =>
        hasMonitors ? watchMonitors(contextOf("health-controller"), listener) : () => undefined,
    }),
    ingresses,
    rollbacks,
    new DisruptionController(contextOf("disruption-controller", "controllermanager")),
    new AutoscalerController(contextOf("horizontal-pod-autoscaler"), { custom, usage }),
    ...createVolumeControllers(contextOf("persistent-volume-binder", "persistentvolume-controller")),
    new EpochController(contextOf("persistent-volume-binder", "volume-epoch-controller")),
    new GenerationController(contextOf("persistent-volume-binder", "generation-controller")),
    new BackupController(contextOf("backup-controller")),
    new RestoreController(contextOf("restore-controller")),
    new RecoveryController(contextOf("node-recovery-controller")),
    new FailoverController(contextOf("node-recovery-controller"), (node) => nodes.msUntilAbandoned(node)),
    new HandOverController(contextOf("node-recovery-controller")),
    new AttachDetachController(contextOf("attachdetach-controller")),
    new EphemeralVolumeController(contextOf("ephemeral-volume-controller", "ephemeral_volume")),
    new ResourceQuotaController(contextOf("resourcequota-controller"), informers.collected, custom),
    new AggregationController(contextOf("clusterrole-aggregation-controller")),
    createServiceAccountController(contextOf("service-account-controller")),
    new TokenController(contextOf("tokens-controller"), rootCa),
    createRootCaController(contextOf("root-ca-cert-publisher", "root-ca-certificate-publisher"), rootCa),
  ];
}
