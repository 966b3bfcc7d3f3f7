import { X509Certificate } from "node:crypto";
import { INGRESSES, type Ingress, SERVICES, type Service, keyOf } from "@trireme/api";
import { ignoring } from "@trireme/base";
import {
  ACME_THUMBPRINT,
  INGRESS_SERVICE,
  type IngressPlan,
  type IngressProblem,
  SETTINGS_CONFIGMAP,
  managedIngresses,
  planIngresses,
  withApiService,
} from "@trireme/contracts";
import { servingPair } from "@trireme/pki";
import {
  type ControllerContext,
  type Outcome,
  type ReconcilerSpec,
  combineSubscriptions,
} from "../../shared/context.ts";
import { withKind } from "../../shared/ownership.ts";
import { readSecret } from "../../shared/secrets.ts";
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
        if (metadata.namespace === SETTINGS_CONFIGMAP.namespace && metadata.name === SETTINGS_CONFIGMAP.name) ifUsed();
      }),
      secrets.onChange(({ object: { metadata } }) => {
        const isNamed = ingresses.list(metadata.namespace).some((ingress) => usesSecret(ingress, metadata.name));
        if (isNamed || metadata.name === ACCOUNT.name) ifUsed();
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

  async reconcile(): Promise<Outcome | void> {
    const { caches, client, clock } = this.context;
    const { namespace, name } = INGRESS_SERVICE;
    const managed = managedIngresses(this.context.caches.ingresses.list(), this.context.caches.ingressClasses.list());
    const service = caches.services.get(namespace, name);
    const serviceOf = withApiService((inNamespace, of) => caches.services.get(inNamespace, of));
    const plan = planIngresses(managed, serviceOf);
    const problems = [...plan.problems, ...(await this.unusableSecrets(managed, plan))];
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

  private async unusableSecrets(ingresses: readonly Ingress[], { certificates }: IngressPlan): Promise<Problem[]> {
    const bySecret = new Map(certificates.map((one) => [`${one.namespace}/${one.secret}`, one]));
    const problems: Problem[] = [];
    for (const { isAutomatic, namespace, secret } of bySecret.values()) {
      const data = (await readSecret(this.context, namespace, secret))?.data;
      const defect = certificateDefect(data, this.context.clock.now());
      if (defect === undefined) continue;
      const problem = { reason: "CertificateUnavailable", message: `Secret ${secret}: ${defect}` };
      const users = ingresses.filter((one) => one.metadata.namespace === namespace && usesSecret(one, secret));
      problems.push(...users.map((ingress) => ({ ingress, ...problem, ...(isAutomatic && { ordered: secret }) })));
    }
    return problems;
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

/** Expiry needs no timer, since the periodic status of any node causes a reconciliation. */
function certificateDefect(data: Readonly<Record<string, string>> | undefined, now: number): string | undefined {
  const result = "its hosts use the default certificate";
  if (data === undefined) return `not found; ${result}`;
  const text = (key: string): string => Buffer.from(data[key] ?? "", "base64").toString();
  const pair = servingPair(text("tls.crt"), text("tls.key"));
  if (pair === undefined) return `tls.crt and tls.key are not a valid certificate and key pair; ${result}`;
  return now > Date.parse(new X509Certificate(pair.cert).validTo) ? "its certificate has expired" : undefined;
}

function usesSecret({ spec }: Ingress, name: string): boolean {
  return spec?.tls?.some(({ secretName }) => secretName === name) === true;
}
