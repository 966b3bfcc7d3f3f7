import { NOTIFICATIONCHANNELS, type NotificationChannel, SECRETS } from "@trireme/api";
import { BoundedMap, ignoring } from "@trireme/base";
import { CLUSTER_CHANNELS, HOST_LABEL, MAX_NAMESPACE_CHANNELS } from "@trireme/contracts";
import { type Deliver, Notifier, RateLimit, type Restriction, deliver } from "@trireme/notify";
import { canonical } from "../../shared/canonical.ts";
import {
  type ControllerContext,
  type Outcome,
  type ReconcilerSpec,
  combineSubscriptions,
} from "../../shared/context.ts";
import { withKind } from "../../shared/ownership.ts";
import { readSecret } from "../../shared/secrets.ts";
import { settingsIn } from "../../shared/settings.ts";

/** A channel may be muted for longer than a timer can wait. */
const MAX_DELAY_MS = 3_600_000;
const MAX_TESTING_NAMESPACES = 1000;

export interface NotificationOptions {
  readonly clusterName: string;
  readonly serviceCidr: string;
  readonly deliver?: Deliver;
}

/** Sends the alerts of the HealthReports to the NotificationChannels. Queue keys identify channels. */
export class NotificationController implements ReconcilerSpec {
  readonly name = "notification";
  /** A worker waits for its destination, so the channels of many namespaces must not occupy them all. */
  readonly workers = 200 * MAX_NAMESPACE_CHANNELS;
  private readonly context: ControllerContext;
  private readonly options: NotificationOptions;
  /** Within a term, a notifier's status is more recent than the cached one. */
  private readonly notifiers = new Map<string, { readonly uid: string | undefined; readonly notifier: Notifier }>();
  private term: AbortSignal | undefined;
  /** By namespace, since each `tri notify add` tests a new channel. */
  private readonly tests = new BoundedMap<string, RateLimit>(MAX_TESTING_NAMESPACES);

  constructor(context: ControllerContext, options: NotificationOptions) {
    this.context = context;
    this.options = options;
  }

  watch(enqueue: (key: string) => void): () => void {
    const { channels, healthReports, secrets } = this.context.caches;
    const enqueueIn = (namespace = "", secret?: string): void => {
      for (const { metadata, spec } of channels.list(namespace))
        if (secret === undefined || secret === spec.secretName) enqueue(`${namespace}/${metadata.name}`);
    };
    return combineSubscriptions(
      channels.onChange(({ key }) => enqueue(key)),
      secrets.onChange(({ object: { metadata } }) => enqueueIn(metadata.namespace, metadata.name)),
      healthReports.onChange(({ object }) => [object.metadata.name, CLUSTER_CHANNELS].forEach((one) => enqueueIn(one))),
    );
  }

  async reconcile(key: string, signal: AbortSignal): Promise<Outcome | void> {
    const { caches, catchUp, client, clock } = this.context;
    if (signal !== this.term) this.notifiers.clear();
    this.term = signal;
    const [namespace = "", name = ""] = key.split("/");
    const channel = caches.channels.get(namespace, name);
    if (channel === undefined || channel.metadata.deletionTimestamp) return void this.notifiers.delete(key);
    const notifier = this.notifierOf(key, channel);
    const options = { signal, restriction: namespace === CLUSTER_CHANNELS ? undefined : () => this.restriction() };
    let wakeAt = Infinity;
    if (channel.spec.testID && channel.spec.testID !== notifier.status.testID) {
      const limit = this.tests.get(namespace) ?? new RateLimit();
      this.tests.set(namespace, limit);
      wakeAt = limit.nextAt;
      if (wakeAt <= clock.now()) {
        limit.take(clock.now());
        // The Secret was written just before the request.
        await catchUp([{ resource: SECRETS, informer: caches.secrets }]);
        await notifier.test(await this.stateOf(channel), options);
      }
    }
    // The result of a test is stored before another delivery replaces it.
    if (wakeAt > clock.now()) wakeAt = Math.min(wakeAt, await notifier.step(await this.stateOf(channel), options));
    const { status } = notifier;
    const latest = caches.channels.get(namespace, name);
    if (
      latest &&
      latest.metadata.uid === channel.metadata.uid &&
      canonical(status) !== canonical(latest.status ?? {})
    ) {
      const channels = client.resource<NotificationChannel>(NOTIFICATIONCHANNELS, namespace);
      await ignoring("NotFound", channels.updateStatus(withKind(NOTIFICATIONCHANNELS, { ...latest, status })));
    }
    if (wakeAt !== Infinity) return { requeueAfterMs: Math.min(Math.max(1, wakeAt - clock.now()), MAX_DELAY_MS) };
  }

  private notifierOf(key: string, { metadata: { uid }, status }: NotificationChannel): Notifier {
    const known = this.notifiers.get(key);
    if (known !== undefined && known.uid === uid) return known.notifier;
    const { clusterName: cluster, deliver: send = deliver } = this.options;
    const { clock, log } = this.context;
    const notifier = new Notifier({ cluster, deliver: send, clock, log }, status);
    this.notifiers.set(key, { uid, notifier });
    return notifier;
  }

  private async stateOf(channel: NotificationChannel) {
    const { healthReports, namespaces } = this.context.caches;
    const { namespace = "" } = channel.metadata;
    const secret = await readSecret(this.context, namespace, channel.spec.secretName);
    const isOfCluster = namespace === CLUSTER_CHANNELS && channel.spec.allNamespaces;
    // The applications of a namespace that is being deleted go down on purpose.
    const reports = healthReports
      .list(isOfCluster ? undefined : namespace)
      .filter(({ metadata }) => metadata.name === metadata.namespace)
      .filter(({ metadata }) => !namespaces.get("", metadata.name)?.metadata.deletionTimestamp);
    return { channel, reports, secret };
  }

  private restriction(): Restriction {
    const { configMaps, nodes, services } = this.context.caches;
    const hosts = configMaps.list(CLUSTER_CHANNELS).filter(({ metadata }) => metadata.labels?.[HOST_LABEL]);
    const own = [
      this.options.serviceCidr,
      ...hosts.map(({ data }) => data?.["address"]),
      ...nodes
        .list()
        .flatMap(({ spec, status }) => [spec?.podCIDR, ...(status?.addresses ?? []).map((it) => it.address)]),
      ...services
        .list()
        .flatMap(({ spec, status }) => [
          ...(spec?.externalIPs ?? []),
          ...(status?.loadBalancer?.ingress ?? []).map(({ ip }) => ip),
        ]),
    ];
    const settings = settingsIn(this.context.caches);
    return { own: own.filter((one) => one !== undefined), allowed: settings["notifications.allowed-networks"] };
  }
}
