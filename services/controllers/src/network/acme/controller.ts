import { X509Certificate } from "node:crypto";
import { request } from "node:http";
import { INGRESSES, INGRESS_PORTS, type Ingress, SECRETS, type Secret, internalIpv4, isNodeReady } from "@trireme/api";
import { backoffDelay, errorFrom, ignoring, reasonOf, sleep } from "@trireme/base";
import { ACME_ISSUED, EVENT_ACTIONS, isSettingsConfigMap, managedIngresses, planIngresses } from "@trireme/contracts";
import { type EventDetails } from "@trireme/controller";
import type { Certificate } from "@trireme/health";
import { createRequest, createSigningKey, servingPair } from "@trireme/pki";
import {
  type ControllerContext,
  type Outcome,
  type ReconcilerSpec,
  combineSubscriptions,
} from "../../shared/context.ts";
import { withKind } from "../../shared/ownership.ts";
import { readSecret } from "../../shared/secrets.ts";
import { settingsIn } from "../../shared/settings.ts";
import { ACCOUNT, readAccountKey } from "./account.ts";
import { AcmeClient, thumbprintOf } from "./client.ts";
import { type PresentCertificate, type WantedCertificate, dueAt, wantedCertificates } from "./decide.ts";

/** Poll interval while waiting for all proxies to respond to challenges. */
const PROXIES_MS = 1_000;
const PROXY_TIMEOUT_MS = 1_000;
/** Exponential backoff after a failed order. Issuers allow only a few failures per hour. */
const RETRY_BACKOFF = { baseMs: 60_000, maxMs: 6 * 3_600_000 };
/** Maximum requeue delay. Node's timers overflow after about 25 days. */
const MAX_DELAY_MS = 24 * 3_600_000;

/** All namespaces share one account, for which Let's Encrypt accepts 300 orders in 3 hours. */
const MAX_NAMESPACE_ORDERS = 100;
const ORDER_WINDOW_MS = 3 * 3_600_000;

interface Failure {
  readonly count: number;
  readonly retryAt: number;
  readonly error: string;
}

/**
 * Orders and renews certificates for ACME-annotated Ingresses, using the issuer in the cluster settings. Queue keys
 * identify Secrets.
 */
export class AcmeController implements ReconcilerSpec {
  readonly name = "acme";
  readonly workers = 4;
  private readonly context: ControllerContext;
  private readonly failures = new Map<string, Failure>();
  /** The certificates that are missing or due for renewal. */
  private readonly due = new Map<string, WantedCertificate>();
  /** Namespaces that occupy a worker. An order can take minutes, so each gets only one. */
  private readonly busy = new Set<string>();
  /** The orders of the last ORDER_WINDOW_MS, oldest first. */
  private orders: { readonly namespace: string; readonly at: number }[] = [];

  constructor(context: ControllerContext) {
    this.context = context;
  }

  watch(enqueue: (key: string) => void): () => void {
    const { configMaps, ingressClasses, ingresses, secrets } = this.context.caches;
    const keys = (): string[] => this.wanted().map(({ namespace, secret }) => `${namespace}/${secret}`);
    const all = (): void => [...keys(), ...this.due.keys()].forEach((key) => enqueue(key));
    return combineSubscriptions(
      ingresses.onChange(all),
      ingressClasses.onChange(all),
      configMaps.onChange(({ object }) => {
        if (!isSettingsConfigMap(object)) return;
        this.failures.clear();
        all();
      }),
      secrets.onChange(({ key, type }) => type === "deleted" && enqueue(key)),
    );
  }

  /** Returns the certificates of a namespace that should have been issued by now. */
  overdue(namespace: string): Certificate[] {
    return [...this.due].flatMap(([key, { hosts, secret, ...wanted }]) => {
      if (wanted.namespace !== namespace) return [];
      const [ingress] = this.usersOf({ namespace, secret });
      return ingress ? { secret, hosts, ingress: ingress.metadata.name, error: this.failures.get(key)?.error } : [];
    });
  }

  async reconcile(key: string): Promise<Outcome | void> {
    const namespace = key.slice(0, key.indexOf("/"));
    if (this.busy.has(namespace)) return { requeueAfterMs: PROXIES_MS };
    this.busy.add(namespace);
    return this.renew(key).finally(() => this.busy.delete(namespace));
  }

  private async renew(key: string): Promise<Outcome | void> {
    const settings = settingsIn(this.context.caches);
    const wanted = this.wanted().find(({ namespace, secret }) => `${namespace}/${secret}` === key);
    const directory = settings["ingress.acme-directory"];
    if (wanted === undefined || directory === "") {
      this.due.delete(key);
      return void this.failures.delete(key);
    }
    const dueOf = (secret: Secret | undefined): number | undefined =>
      dueAt(wanted, secret, secret && presentCertificate(secret), directory);
    const due = dueOf(await readSecret(this.context, wanted.namespace, wanted.secret));
    // Only after the read, during which `overdue` may be called.
    this.due.delete(key);
    if (due === undefined) return;
    const { clock } = this.context;
    if (due <= clock.now()) this.due.set(key, wanted);
    const delay = Math.max(due, this.failures.get(key)?.retryAt ?? 0) - clock.now();
    if (delay > 0) return { requeueAfterMs: Math.min(delay, MAX_DELAY_MS) };
    const limitedMs = this.untilNextOrder(wanted.namespace);
    if (limitedMs > 0) {
      const reason = `a namespace may order ${MAX_NAMESPACE_ORDERS} certificates in 3 hours`;
      this.report(
        wanted,
        "warning",
        "CertificateFailed",
        `the order for Secret ${wanted.secret} is delayed: ${reason}`,
      );
      return { requeueAfterMs: limitedMs };
    }
    const account = await readAccountKey(this.context);
    if (account === undefined) return this.createAccount();
    if (!(await this.respondsEverywhere(wanted, account))) return { requeueAfterMs: PROXIES_MS };
    // Do a live read: the cache may not show the latest certificate yet, and issuers rate-limit orders per host.
    const secrets = this.context.client.resource<Secret>(SECRETS, wanted.namespace);
    const secret = await ignoring("NotFound", secrets.get(wanted.secret));
    if (dueOf(secret) !== due) return { requeueAfterMs: PROXIES_MS };
    this.orders.push({ namespace: wanted.namespace, at: clock.monotonic() });
    const client = new AcmeClient({
      directory,
      ca: settings["ingress.acme-ca"],
      email: settings["ingress.acme-email"],
      key: account,
      env: process.env,
      sleep,
    });
    try {
      await this.store(wanted, secret, client, directory);
      this.failures.delete(key);
      this.due.delete(key);
      this.report(wanted, "normal", "CertificateIssued", `Secret ${wanted.secret} has a new certificate`);
      // The next reconciliation schedules the renewal.
      return { requeueAfterMs: PROXIES_MS };
    } catch (thrown) {
      const count = (this.failures.get(key)?.count ?? 0) + 1;
      const retryMs = backoffDelay(RETRY_BACKOFF, count - 1);
      const error = errorFrom(thrown).message;
      this.failures.set(key, { count, retryAt: clock.now() + retryMs, error });
      const message = `failed to obtain a certificate for Secret ${wanted.secret}: ${error}`;
      const details = reasonOf(thrown) === "IssuerFailed" ? { action: EVENT_ACTIONS.callIssuer } : {};
      this.report(
        wanted,
        "warning",
        "CertificateFailed",
        `${message}; next attempt in ${retryMs / 60_000} minutes`,
        details,
      );
      return { requeueAfterMs: retryMs };
    }
  }

  /** Returns the time until a namespace may order again, in milliseconds. */
  private untilNextOrder(namespace: string): number {
    const start = this.context.clock.monotonic() - ORDER_WINDOW_MS;
    this.orders = this.orders.filter(({ at }) => at > start);
    const own = this.orders.filter((order) => order.namespace === namespace);
    return own.length < MAX_NAMESPACE_ORDERS ? 0 : own[0]!.at - start;
  }

  private wanted(): WantedCertificate[] {
    const { ingressClasses, ingresses } = this.context.caches;
    return wantedCertificates(
      planIngresses(managedIngresses(ingresses.list(), ingressClasses.list()), () => undefined),
    );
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
      const answers = await Promise.all(addresses.map((address) => probe(address, host)));
      if (answers.some((answer) => answer !== expected)) return false;
    }
    return addresses.length > 0;
  }

  private async store(
    wanted: WantedCertificate,
    present: Secret | undefined,
    client: AcmeClient,
    directory: string,
  ): Promise<void> {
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

  private usersOf({ namespace, secret }: Omit<WantedCertificate, "hosts">): Ingress[] {
    const all = this.context.caches.ingresses.list(namespace);
    return all.filter(({ spec }) => spec?.tls?.some(({ secretName }) => secretName === secret));
  }
}

function presentCertificate({ data = {} }: Secret): PresentCertificate | undefined {
  const text = (name: string): string => Buffer.from(data[name] ?? "", "base64").toString();
  const pair = servingPair(text("tls.crt"), text("tls.key"));
  if (pair === undefined) return undefined;
  const { subjectAltName = "", validFrom, validTo } = new X509Certificate(pair.cert);
  const hosts = subjectAltName.split(", ").map((name) => name.replace(/^DNS:/, ""));
  return { hosts, fromMs: Date.parse(validFrom), toMs: Date.parse(validTo) };
}

/** Sends a test challenge request to a node's ingress proxy and returns the response. */
function probe(address: string, host: string): Promise<string> {
  return new Promise((resolve) => {
    const path = "/.well-known/acme-challenge/probe";
    const options = {
      host: address,
      port: INGRESS_PORTS.http,
      path,
      headers: { host },
      timeout: PROXY_TIMEOUT_MS,
      agent: false,
    };
    const sent = request(options as never, (response) => {
      let body = "";
      response.setEncoding("utf8").on("data", (text: string) => (body = (body + text).slice(0, 100)));
      response.on("end", () => resolve(body)).on("error", () => resolve(""));
    });
    sent
      .on("timeout", () => sent.destroy(new Error("timeout")))
      .on("error", () => resolve(""))
      .end();
  });
}
