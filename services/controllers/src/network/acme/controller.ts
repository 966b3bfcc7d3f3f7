import { INGRESSES, INGRESS_PORTS, type Ingress, SECRETS, type Secret, internalIpv4, isNodeReady } from "@trireme/api";
import { errorFrom, ignoring, reasonOf, sleep } from "@trireme/base";
import {
  ACME_ISSUED,
  DNS_HOOK_FILE,
  EVENT_ACTIONS,
  INGRESS_SERVICE,
  WEB_INGRESS,
  isSettingsConfigMap,
  isSharedSecret,
  managedIngresses,
  planIngresses,
  projectOfNamespace,
  sharedCertificateOf,
} from "@trireme/contracts";
import { type EventDetails } from "@trireme/controller";
import type { Certificate } from "@trireme/health";
import { createRequest, createSigningKey, servingCertificate } from "@trireme/pki";
import {
  type ControllerContext,
  type Outcome,
  type ReconcilerSpec,
  combineSubscriptions,
} from "../../shared/context.ts";
import { withKind } from "../../shared/ownership.ts";
import { readCertificate, readSecret } from "../../shared/secrets.ts";
import { settingsIn } from "../../shared/settings.ts";
import { ACCOUNT, readAccountKey } from "./account.ts";
import { AcmeClient, thumbprintOf } from "./client.ts";
import {
  type Failures,
  type WantedCertificate,
  coveredUntil,
  dueAt,
  retryAt,
  wantedCertificates,
  wantedShared,
  withFailure,
} from "./decide.ts";
import { recordsByHook } from "./dns.ts";
import { obstacleOf, probe } from "./probe.ts";

/** Poll interval while waiting for all proxies to respond to challenges. */
const PROXIES_MS = 1_000;
/** How long an order waits for that. DNS may not point to a node that keeps failing. */
const PROXIES_WAIT_MS = 60_000;
/** How often the hosts of a due certificate are probed. */
const PROBE_MS = 20_000;
/** Concurrent probes of a namespace. They occupy no worker, so a name that times out delays no order. */
const MAX_NAMESPACE_PROBES = 8;
/** Maximum requeue delay. Node's timers overflow after about 25 days. */
const MAX_DELAY_MS = 24 * 3_600_000;

/** All projects share one account, for which Let's Encrypt accepts 300 orders in 3 hours. */
const MAX_PROJECT_ORDERS = 100;
/** Orders whose probe fails, and orders of clones, stop at this count. The project's working names get the rest. */
const MAX_LOW_PRIORITY_ORDERS = 50;
const ORDER_WINDOW_MS = 3 * 3_600_000;

/** A certificate that is missing or due for renewal. */
interface Due {
  readonly wanted: WantedCertificate;
  failures: Failures;
  /** Why the last order has failed. */
  error?: string;
  /** The last probe of the hosts. `at` is monotonic. */
  probed?: { readonly at: number; readonly obstacle: string | undefined };
  /** When the wait for the proxies has begun. Monotonic. */
  waitingSince?: number;
}

/**
 * Orders and renews certificates for ACME-annotated Ingresses, using the issuer in the cluster settings. Queue keys
 * identify Secrets.
 */
export class AcmeController implements ReconcilerSpec {
  readonly name = "acme";
  readonly workers = 4;
  private readonly context: ControllerContext;
  private readonly dnsHook: string;
  private readonly due = new Map<string, Due>();
  private readonly probing = new Set<Due>();
  /** Projects that occupy a worker. An order can take minutes, so each gets only one. */
  private readonly busy = new Set<string>();
  /** The orders of the last ORDER_WINDOW_MS, oldest first. */
  private orders: { readonly project: string; readonly at: number }[] = [];
  /** Kept until an input changes: planning reads all Ingresses, and a due certificate may be reconciled each second. */
  private planned: ReadonlyMap<string, WantedCertificate> | undefined;

  constructor(context: ControllerContext, dnsHook = DNS_HOOK_FILE) {
    this.dnsHook = dnsHook;
    this.context = context;
  }

  watch(enqueue: (key: string) => void): () => void {
    const { configMaps, ingressClasses, ingresses, secrets } = this.context.caches;
    const all = (): void => {
      this.planned = undefined;
      for (const key of [...this.wanted().keys(), ...this.due.keys()]) enqueue(key);
    };
    return combineSubscriptions(
      ingresses.onChange(all),
      ingressClasses.onChange(all),
      configMaps.onChange(({ object }) => {
        if (!isSettingsConfigMap(object)) return;
        for (const due of this.due.values()) due.failures = {};
        all();
      }),
      secrets.onChange(({ key, object, type }) => {
        if (isSharedSecret(object.metadata.namespace ?? "", object.metadata.name)) all();
        else if (type === "deleted") enqueue(key);
      }),
    );
  }

  /** Returns the certificates of a namespace that should have been issued by now. */
  overdue(namespace: string): Certificate[] {
    return [...this.due.values()].flatMap(({ error, probed, wanted }) => {
      if (wanted.namespace !== namespace) return [];
      const { hosts, isShared, secret } = wanted;
      const ingress = this.usersOf(wanted)[0]?.metadata.name;
      return ingress || isShared ? { secret, hosts, ingress, error, obstacle: probed?.obstacle } : [];
    });
  }

  async reconcile(key: string): Promise<Outcome | void> {
    const { clock } = this.context;
    const wanted = this.wanted().get(key);
    const at = wanted && (await this.dueAt(wanted, await readSecret(this.context, wanted.namespace, wanted.secret)));
    if (wanted === undefined || at === undefined) return void this.due.delete(key);
    if (at > clock.now()) {
      this.due.delete(key);
      return { requeueAfterMs: Math.min(at - clock.now(), MAX_DELAY_MS) };
    }
    // A corrected list of hosts starts without a backoff.
    if (this.due.get(key)?.wanted.hosts.join() !== wanted.hosts.join()) this.due.set(key, { wanted, failures: {} });
    const due = this.due.get(key)!;
    const account = await readAccountKey(this.context);
    if (account === undefined) return this.createAccount();
    if (!wanted.isShared && !this.isProbed(due, account)) return { requeueAfterMs: PROXIES_MS };
    const delay = retryAt(due.failures, due.probed?.obstacle !== undefined) - clock.now();
    if (delay > 0) return { requeueAfterMs: Math.min(delay, PROBE_MS) };
    const project = projectOfNamespace(wanted.namespace, this.context.caches.namespaces.get("", wanted.namespace));
    if (this.busy.has(project)) return { requeueAfterMs: PROXIES_MS };
    this.busy.add(project);
    const outcome = await this.order(due, project, account).finally(() => this.busy.delete(project));
    // The next reconciliation schedules the renewal or the retry.
    return outcome ?? { requeueAfterMs: PROXIES_MS };
  }

  /** Returns when to order a certificate, or undefined for never. */
  private async dueAt(wanted: WantedCertificate, secret: Secret | undefined): Promise<number | undefined> {
    const { "ingress.acme-directory": directory, "ingress.acme-dns-names": names } = settingsIn(this.context.caches);
    if (directory === "") return undefined;
    const at = dueAt(wanted, secret, servingCertificate(secret?.data), directory);
    // The apiserver serves the web interface only with a certificate in its own Secret.
    const isWeb = wanted.namespace === WEB_INGRESS.namespace && wanted.secret === WEB_INGRESS.name;
    if (at === undefined || wanted.isShared || isWeb) return at;
    let covered = Infinity;
    for (const host of wanted.hosts)
      covered = Math.min(covered, coveredUntil(await readCertificate(this.context, sharedCertificateOf(names, host))));
    return Math.max(at, covered);
  }

  /** Returns whether the last probe is recent. Otherwise starts the next one in the background. */
  private isProbed(due: Due, account: string): boolean {
    const { clock, log } = this.context;
    if (due.probed !== undefined && clock.monotonic() - due.probed.at < PROBE_MS) return true;
    const running = [...this.probing].filter(({ wanted }) => wanted.namespace === due.wanted.namespace);
    if (running.includes(due) || running.length >= MAX_NAMESPACE_PROBES) return false;
    this.probing.add(due);
    void this.firstObstacle(due.wanted, account)
      .then((obstacle) => (due.probed = { at: clock.monotonic(), obstacle }))
      .catch((err: unknown) => log.error("failed to probe hosts", { err }))
      .finally(() => this.probing.delete(due));
    return false;
  }

  private async firstObstacle({ hosts }: WantedCertificate, account: string): Promise<string | undefined> {
    const { caches } = this.context;
    const service = caches.services.get(INGRESS_SERVICE.namespace, INGRESS_SERVICE.name);
    const own = [
      ...caches.nodes.list().flatMap(({ status }) => (status?.addresses ?? []).map(({ address }) => address)),
      ...(service?.status?.loadBalancer?.ingress ?? []).flatMap(({ ip }) => ip ?? []),
      settingsIn(caches)["network.virtual-ip"],
    ];
    for (const host of hosts) {
      const obstacle = await obstacleOf(host, own, `probe.${thumbprintOf(account)}`);
      if (obstacle !== undefined) return obstacle;
    }
    return undefined;
  }

  private async order(due: Due, project: string, account: string): Promise<Outcome | undefined> {
    const { client, clock } = this.context;
    const { wanted } = due;
    const obstacle = due.probed?.obstacle;
    const limit = obstacle === undefined && project === wanted.namespace ? MAX_PROJECT_ORDERS : MAX_LOW_PRIORITY_ORDERS;
    const limitedMs = this.untilNextOrder(project, limit);
    if (limitedMs > 0 && obstacle !== undefined) return { requeueAfterMs: PROBE_MS };
    if (limitedMs > 0) {
      due.error = `the project and its clones have ordered ${limit} certificates in 3 hours`;
      this.report(
        wanted,
        "warning",
        "CertificateFailed",
        `the order for Secret ${wanted.secret} is delayed: ${due.error}`,
      );
      return { requeueAfterMs: limitedMs };
    }
    due.waitingSince ??= clock.monotonic();
    const waits = !wanted.isShared && clock.monotonic() - due.waitingSince < PROXIES_WAIT_MS;
    if (waits && !(await this.respondsEverywhere(wanted, account))) return undefined;
    // Do a live read: the cache may not show the latest certificate yet, and issuers rate-limit orders per host.
    const secret = await ignoring("NotFound", client.resource<Secret>(SECRETS, wanted.namespace).get(wanted.secret));
    if (((await this.dueAt(wanted, secret)) ?? Infinity) > clock.now()) return undefined;
    this.orders.push({ project, at: clock.monotonic() });
    try {
      await this.store(wanted, secret, account);
      this.due.delete(`${wanted.namespace}/${wanted.secret}`);
      this.report(wanted, "normal", "CertificateIssued", `Secret ${wanted.secret} has a new certificate`);
    } catch (thrown) {
      const isOfIssuer = reasonOf(thrown) === "IssuerFailed";
      const isBlind = obstacle !== undefined && !isOfIssuer;
      due.failures = withFailure(due.failures, isBlind ? "blind" : "any", clock.now());
      due.error = (isBlind ? `${obstacle}; the issuer reports: ` : "") + errorFrom(thrown).message;
      const minutes = Math.round((retryAt(due.failures, isBlind) - clock.now()) / 60_000);
      const next = `next attempt ${isBlind ? "once DNS points here, or " : ""}in ${minutes} minutes`;
      const message = `failed to obtain a certificate for Secret ${wanted.secret}: ${due.error}; ${next}`;
      this.report(
        wanted,
        "warning",
        "CertificateFailed",
        message,
        isOfIssuer ? { action: EVENT_ACTIONS.callIssuer } : {},
      );
    }
    return undefined;
  }

  /** Returns the time until a project or its clones may order again, in milliseconds. */
  private untilNextOrder(project: string, limit: number): number {
    const start = this.context.clock.monotonic() - ORDER_WINDOW_MS;
    this.orders = this.orders.filter(({ at }) => at > start);
    const own = this.orders.filter((order) => order.project === project);
    return own.length < limit ? 0 : own[0]!.at - start;
  }

  private wanted(): ReadonlyMap<string, WantedCertificate> {
    if (this.planned !== undefined) return this.planned;
    const { ingressClasses, ingresses } = this.context.caches;
    const plan = planIngresses(managedIngresses(ingresses.list(), ingressClasses.list()), () => undefined);
    const shared = wantedShared(settingsIn(this.context.caches)["ingress.acme-dns-names"]);
    this.planned = new Map(
      [...wantedCertificates(plan), ...shared].map((one) => [`${one.namespace}/${one.secret}`, one]),
    );
    return this.planned;
  }

  private async createAccount(): Promise<Outcome> {
    const secret = { metadata: { ...ACCOUNT }, stringData: { key: await createSigningKey() } };
    await ignoring("AlreadyExists", this.context.client.resource<Secret>(SECRETS, ACCOUNT.namespace).create(secret));
    return { requeueAfterMs: PROXIES_MS };
  }

  /**
   * Checks that every Ready node serves the challenge response. The issuer may connect to any node, and failed
   * challenges count against its rate limits.
   */
  private async respondsEverywhere({ hosts }: WantedCertificate, account: string): Promise<boolean> {
    const addresses = this.context.caches.nodes
      .list()
      .flatMap((node) => (isNodeReady(node) ? (internalIpv4(node) ?? []) : []));
    const expected = `probe.${thumbprintOf(account)}`;
    // Probe one host at a time to limit open connections.
    for (const host of hosts) {
      const answers = await Promise.all(addresses.map((address) => probe(address, INGRESS_PORTS.http, host)));
      if (answers.some((answer) => answer !== expected)) return false;
    }
    return addresses.length > 0;
  }

  private async store(wanted: WantedCertificate, present: Secret | undefined, account: string): Promise<void> {
    const settings = settingsIn(this.context.caches);
    const directory = settings["ingress.acme-directory"];
    const client = new AcmeClient({
      directory,
      ca: settings["ingress.acme-ca"],
      email: settings["ingress.acme-email"],
      key: account,
      env: process.env,
      sleep,
      withRecord: wanted.isShared && recordsByHook(this.dnsHook, this.context.log),
    });
    const { hosts, namespace, secret: name } = wanted;
    const key = await createSigningKey();
    const chain = await client.issue(hosts, await createRequest({ cn: hosts[0]!, sans: hosts }, key));
    const encoded = (text: string): string => Buffer.from(text).toString("base64");
    const data = { "tls.crt": encoded(chain), "tls.key": encoded(key) };
    const secrets = this.context.client.resource<Secret>(SECRETS, namespace);
    const metadata = { ...present?.metadata, name, namespace };
    metadata.annotations = { ...metadata.annotations, [ACME_ISSUED]: directory };
    const secret = { ...present, metadata, type: "kubernetes.io/tls", data };
    await (present === undefined ? secrets.create(secret) : secrets.update(withKind(SECRETS, secret)));
  }

  private report(
    wanted: WantedCertificate,
    type: "normal" | "warning",
    reason: string,
    message: string,
    details?: EventDetails,
  ): void {
    const related = { apiVersion: "v1", kind: "Secret", namespace: wanted.namespace, name: wanted.secret };
    for (const ingress of this.usersOf(wanted))
      this.context.events[type](withKind(INGRESSES, ingress), reason, message, { ...details, related });
  }

  private usersOf({ namespace, secret }: WantedCertificate): Ingress[] {
    const all = this.context.caches.ingresses.list(namespace);
    return all.filter(({ spec }) => spec?.tls?.some(({ secretName }) => secretName === secret));
  }
}
