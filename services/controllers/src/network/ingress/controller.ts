import { INGRESSES, type Ingress, SERVICES, type Service, keyOf } from "@trireme/api";
import { ignoring } from "@trireme/base";
import {
  ACME_ISSUED,
  ACME_THUMBPRINT,
  ANY_HOST,
  INGRESS_SERVICE,
  type IngressCertificate,
  type IngressPlan,
  type IngressProblem,
  SETTINGS_CONFIGMAP,
  isSharedSecret,
  managedIngresses,
  planIngresses,
  sharedCertificateOf,
  sharedCertificates,
  withApiService,
} from "@trireme/contracts";
import type { ServedHost } from "@trireme/health";
import { coversHost, preferredCertificate } from "@trireme/pki";
import {
  type ControllerContext,
  type Outcome,
  type ReconcilerSpec,
  combineSubscriptions,
} from "../../shared/context.ts";
import { withKind } from "../../shared/ownership.ts";
import { readCertificate, readSecret } from "../../shared/secrets.ts";
import { settingsIn } from "../../shared/settings.ts";
import { ACCOUNT, readAccountKey } from "../acme/account.ts";
import { thumbprintOf } from "../acme/client.ts";
import { SelectorlessServices } from "../selectorless-services.ts";
import {
  BACKEND_WAIT_MS,
  INGRESS_SLICE,
  awaitsBackend,
  ingressService,
  ingressSlice,
  staleIngresses,
} from "./decide.ts";

/** All Ingresses are reconciled together, since they share hosts and one Service. */
const KEY = "all";

/** `ordered` is the name of an unusable Secret whose certificate the cluster orders itself. */
type Problem = IngressProblem & { readonly ordered?: string };

type Host = IngressCertificate & ServedHost;

/**
 * Maintains the ingress proxy Service while any managed Ingress exists, publishes its addresses in each Ingress's
 * status, and emits events for configuration problems. The node agents configure the proxies.
 */
export class IngressController implements ReconcilerSpec {
  readonly name = "ingress";
  readonly workers = 1;
  private readonly context: ControllerContext;
  private readonly endpoints: SelectorlessServices;
  /** Keys of the problems already reported as of the last reconciliation. */
  private reported: ReadonlySet<string> = new Set();
  private faults: ReadonlyMap<string | undefined, readonly Problem[]> = new Map();
  private hosts: ReadonlyMap<string, readonly ServedHost[]> = new Map();

  constructor(context: ControllerContext) {
    this.context = context;
    this.endpoints = new SelectorlessServices(context);
  }

  watch(enqueue: (key: string) => void): () => void {
    const { caches } = this.context;
    const { ingressClasses, ingresses, secrets } = this.context.caches;
    const all = (): void => enqueue(KEY);
    const ifUsed = (): void => void (ingresses.list().length > 0 && all());
    return combineSubscriptions(
      ingresses.onChange(all),
      ingressClasses.onChange(all),
      caches.services.onChange(ifUsed),
      caches.nodes.onChange(ifUsed),
      caches.configMaps.onChange(({ object: { metadata } }) => {
        if (metadata.namespace === SETTINGS_CONFIGMAP.namespace && metadata.name === SETTINGS_CONFIGMAP.name) all();
      }),
      secrets.onChange(({ object: { metadata } }) => {
        const isNamed = ingresses.list(metadata.namespace).some((ingress) => usesSecret(ingress, metadata.name));
        if (isNamed || metadata.name === ACCOUNT.name) ifUsed();
        if (isSharedSecret(metadata.namespace ?? "", metadata.name)) all();
      }),
      caches.endpointSlices.onChange(({ object: { metadata } }) => {
        if (metadata.namespace === INGRESS_SERVICE.namespace && metadata.name === INGRESS_SLICE) all();
      }),
    );
  }

  /** Returns the problems of a namespace that fail requests, as of the last reconciliation. */
  faultsOf(namespace: string): readonly Problem[] {
    return this.faults.get(namespace) ?? [];
  }

  /** Returns the hosts of a namespace that need a certificate, as of the last reconciliation. */
  hostsOf(namespace: string): readonly ServedHost[] {
    return this.hosts.get(namespace) ?? [];
  }

  async reconcile(): Promise<Outcome | void> {
    const { caches, client, clock } = this.context;
    const { namespace, name } = INGRESS_SERVICE;
    const managed = managedIngresses(this.context.caches.ingresses.list(), this.context.caches.ingressClasses.list());
    const service = caches.services.get(namespace, name);
    const serviceOf = withApiService((inNamespace, of) => caches.services.get(inNamespace, of));
    const plan = planIngresses(managed, serviceOf);
    const hosts = await this.servedHosts(plan);
    this.hosts = Map.groupBy(hosts, (one) => one.namespace);
    const problems = [...plan.problems, ...unusableSecrets(managed, hosts, clock.now())];
    const faults = problems.filter(({ reason }) => reason !== "AnnotationIgnored");
    this.faults = Map.groupBy(faults, ({ ingress }) => ingress.metadata.namespace);
    this.report([...problems, ...this.missingClasses()]);
    const published = managed.filter((ingress) => !awaitsBackend(ingress, serviceOf, clock.now()));
    for (const ingress of staleIngresses(published, service)) {
      const api = client.resource<Ingress>(INGRESSES, ingress.metadata.namespace);
      await ignoring("NotFound", api.updateStatus(withKind(INGRESSES, ingress)));
    }
    if (managed.length > 0) {
      const desired = ingressService(settingsIn(caches)["services.load-balancer"]);
      if (service !== undefined) {
        await this.publishAccount(service);
        await this.syncNodePorts(service, desired);
      }
      const outcome = await this.endpoints.reconcile(keyOf(desired), desired, INGRESS_SLICE, (created, present) =>
        ingressSlice(created, caches.nodes.list(), present),
      );
      return outcome ?? (published.length < managed.length ? { requeueAfterMs: BACKEND_WAIT_MS } : undefined);
    }
    // No managed Ingress is left. Delete the Service to free its ports.
    if (service !== undefined) await ignoring("NotFound", client.resource<Service>(SERVICES, namespace).delete(name));
  }

  /** Annotates the Service with the ACME account thumbprint, which the proxies need to answer HTTP-01 challenges. */
  private async publishAccount({ metadata }: Service): Promise<void> {
    const key = await readAccountKey(this.context);
    if (key === undefined || metadata.annotations?.[ACME_THUMBPRINT] === thumbprintOf(key)) return;
    const services = this.context.client.resource<Service>(SERVICES, metadata.namespace);
    const annotations = { [ACME_THUMBPRINT]: thumbprintOf(key) };
    await services.patch(metadata.name, { type: "merge", body: { metadata: { annotations } } });
  }

  /** The apiserver allocates or releases the node ports when the field changes. */
  private async syncNodePorts({ metadata, spec }: Service, desired: Service): Promise<void> {
    const { allocateLoadBalancerNodePorts } = desired.spec;
    if (spec.type !== "LoadBalancer" || spec.allocateLoadBalancerNodePorts === allocateLoadBalancerNodePorts) return;
    const services = this.context.client.resource<Service>(SERVICES, metadata.namespace);
    await services.patch(metadata.name, { type: "merge", body: { spec: { allocateLoadBalancerNodePorts } } });
  }

  private missingClasses(): IngressProblem[] {
    const { ingressClasses, ingresses } = this.context.caches;
    return ingresses.list().flatMap((ingress) => {
      const name = ingress.spec?.ingressClassName;
      if (name === undefined || ingressClasses.get("", name) !== undefined) return [];
      const message = `IngressClass "${name}" not found; without ingressClassName, the default class applies`;
      return [{ ingress, reason: "IngressClassNotFound", message }];
    });
  }

  private async servedHosts({ certificates }: IngressPlan): Promise<Host[]> {
    const { caches } = this.context;
    const { "ingress.acme-directory": directory, "ingress.acme-dns-names": names } = settingsIn(caches);
    const hosts: Host[] = [];
    for (const wanted of [...sharedCertificates(names), ...certificates]) {
      const shared = sharedCertificateOf(names, wanted.host);
      const own = await readCertificate(this.context, wanted);
      const served = preferredCertificate(wanted, own, await readCertificate(this.context, shared));
      const secret = await readSecret(this.context, wanted.namespace, wanted.secret);
      const isIssued = secret?.metadata.annotations?.[ACME_ISSUED] !== undefined;
      hosts.push({
        ...wanted,
        hasSecret: secret !== undefined,
        isOrdered: wanted.isAutomatic && directory !== "" && (secret === undefined || isIssued),
        sharedName: served === undefined || served !== own ? shared?.host : undefined,
        certificate: served && {
          fromMs: served.fromMs,
          toMs: served.toMs,
          coversHost: wanted.host === ANY_HOST || coversHost(served, wanted.host),
        },
      });
    }
    return hosts;
  }

  /** Emits a warning event for each new problem. A problem that persists is not reported again. */
  private report(problems: readonly IngressProblem[]): void {
    const reported = new Set<string>();
    for (const { ingress, message, reason } of problems) {
      const key = `${ingress.metadata.uid} ${reason} ${message}`;
      if (!this.reported.has(key) && !reported.has(key)) {
        this.context.events.warning(withKind(INGRESSES, ingress), reason, message);
      }
      reported.add(key);
    }
    this.reported = reported;
  }
}

function unusableSecrets(ingresses: readonly Ingress[], hosts: readonly Host[], now: number): Problem[] {
  const defective = hosts.filter((one) => certificateDefect(one, now) !== undefined);
  const bySecret = new Map(defective.map((one) => [`${one.namespace}/${one.secret}`, one]));
  return [...bySecret.values()].flatMap((host) => {
    const { isAutomatic, namespace, secret } = host;
    const problem = { reason: "CertificateUnavailable", message: `Secret ${secret}: ${certificateDefect(host, now)}` };
    const users = ingresses.filter((one) => one.metadata.namespace === namespace && usesSecret(one, secret));
    return users.map((ingress) => ({ ingress, ...problem, ...(isAutomatic && { ordered: secret }) }));
  });
}

/** Expiry needs no timer, since the periodic status of any node causes a reconciliation. */
function certificateDefect({ certificate, hasSecret }: ServedHost, now: number): string | undefined {
  if (certificate !== undefined) return now > certificate.toMs ? "its certificate has expired" : undefined;
  return `${hasSecret ? "not a valid certificate and key pair" : "not found"}; its hosts use the default certificate`;
}

function usesSecret({ spec }: Ingress, name: string): boolean {
  return spec?.tls?.some(({ secretName }) => secretName === name) === true;
}
