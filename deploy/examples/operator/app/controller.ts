import {
  AppsV1Api,
  CustomObjectsApi,
  type Informer,
  type KubeConfig,
  KubernetesObjectApi,
  type KubernetesObject,
  type ObjectCache,
  PatchStrategy,
  type V1Deployment,
  makeInformer,
  setHeaderOptions,
} from "@kubernetes/client-node";
import { API_VERSION, FINALIZER, GROUP, WEBSITE_LABEL, type Website, objectsOf, statusOf } from "./website.ts";

const MANAGER = "website-operator";
/** Name of the ConfigMap in the operator's namespace that maps each website's path to its address. */
const CATALOG = "catalog";
const RETRY_MS = 2_000;
const MERGE_PATCH = setHeaderOptions("Content-Type", PatchStrategy.MergePatch);

/** Reconciles each Website's child objects, status and catalog entry. */
export class WebsiteController {
  private readonly namespace: string;
  private readonly log: (message: string) => void;
  private readonly objects: KubernetesObjectApi;
  private readonly custom: CustomObjectsApi;
  private readonly websites: Informer<Website> & ObjectCache<Website>;
  private readonly deployments: Informer<V1Deployment> & ObjectCache<V1Deployment>;
  /** Names of the websites to reconcile, as `<namespace>/<name>`. */
  private readonly queue = new Set<string>();
  private working = false;

  constructor(config: KubeConfig, namespace: string, log: (message: string) => void) {
    this.namespace = namespace;
    this.log = log;
    this.objects = KubernetesObjectApi.makeApiClient(config);
    this.custom = config.makeApiClient(CustomObjectsApi);
    const apps = config.makeApiClient(AppsV1Api);
    this.websites = makeInformer<Website>(config, `/apis/${API_VERSION}/websites`, () =>
      this.custom.listCustomObjectForAllNamespaces({ group: GROUP, version: "v1", resourcePlural: "websites" }),
    );
    this.deployments = makeInformer<V1Deployment>(
      config,
      "/apis/apps/v1/deployments",
      () => apps.listDeploymentForAllNamespaces({ labelSelector: WEBSITE_LABEL }),
      WEBSITE_LABEL,
    );
  }

  async start(): Promise<void> {
    this.websites.on("change", ({ metadata }) => this.enqueue(`${metadata.namespace}/${metadata.name}`));
    this.deployments.on("change", ({ metadata }) =>
      this.enqueue(`${metadata!.namespace}/${metadata!.labels![WEBSITE_LABEL]}`),
    );
    for (const informer of [this.deployments, this.websites]) {
      informer.on("error", (error: unknown) => {
        this.log(`watch failed, will retry: ${String(error)}`);
        setTimeout(() => void informer.start(), RETRY_MS);
      });
      await informer.start();
    }
  }

  private enqueue(key: string): void {
    this.queue.add(key);
    if (!this.working) void this.work();
  }

  private async work(): Promise<void> {
    this.working = true;
    for (const key of this.queue) {
      this.queue.delete(key);
      const [namespace, name] = key.split("/");
      const website = this.websites.get(name!, namespace);
      if (website === undefined) continue;
      try {
        await this.reconcile(website);
      } catch (error) {
        this.log(`failed to reconcile website ${key}, will retry: ${String(error)}`);
        setTimeout(() => this.enqueue(key), RETRY_MS);
      }
    }
    this.working = false;
  }

  /** Reconciles a Website. Every step is idempotent. */
  private async reconcile(website: Website): Promise<void> {
    const { name, namespace, deletionTimestamp, finalizers = [] } = website.metadata;
    if (deletionTimestamp !== undefined) {
      if (!finalizers.includes(FINALIZER)) return;
      await this.setInCatalog(website, null);
      await this.setFinalizers(
        website,
        finalizers.filter((it) => it !== FINALIZER),
      );
      this.log(`removed website ${namespace}/${name} from the catalog`);
      return;
    }
    // Add the finalizer before creating the catalog entry, so that the entry is always cleaned up.
    if (!finalizers.includes(FINALIZER)) {
      await this.setFinalizers(website, [...finalizers, FINALIZER]);
      return;
    }
    for (const object of objectsOf(website)) await this.apply(object);
    const deployment = this.deployments.get(`website-${name}`, namespace);
    const status = statusOf(website, deployment, new Date());
    await this.setInCatalog(website, status.address);
    if (JSON.stringify(status) === JSON.stringify(website.status)) return;
    await this.custom.patchNamespacedCustomObjectStatus({ ...pathOf(website), body: { status } }, MERGE_PATCH);
  }

  private async setFinalizers(website: Website, finalizers: string[]): Promise<void> {
    // resourceVersion is a precondition, so concurrent changes to the finalizers are not overwritten.
    const metadata = { finalizers, resourceVersion: website.metadata.resourceVersion };
    await this.custom.patchNamespacedCustomObject({ ...pathOf(website), body: { metadata } }, MERGE_PATCH);
  }

  /** Sets a website's catalog entry, or removes it if `address` is null. */
  private async setInCatalog({ spec }: Website, address: string | null): Promise<void> {
    const catalog = { apiVersion: "v1", kind: "ConfigMap", metadata: { name: CATALOG, namespace: this.namespace } };
    await this.apply(catalog);
    const change = { ...catalog, data: { [spec.path]: address } };
    await this.objects.patch(change, undefined, undefined, `${MANAGER}-catalog`, undefined, PatchStrategy.MergePatch);
  }

  private async apply(object: KubernetesObject): Promise<void> {
    await this.objects.patch(object, undefined, undefined, MANAGER, true, PatchStrategy.ServerSideApply);
  }
}

function pathOf({ metadata: { name, namespace } }: Website) {
  return { group: GROUP, version: "v1", plural: "websites", name, namespace };
}
