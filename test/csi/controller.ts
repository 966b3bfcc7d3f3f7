/** Does the work of Kubernetes' external-provisioner and external-attacher for the test drivers. */
import { parseQuantity } from "@trireme/api";
import { errorFrom, sleep } from "@trireme/base";
import type { ApiClient, ResourceClient } from "@trireme/client";
import type { Any } from "../e2e/cluster.ts";
import { DRIVERS, type DriverName, fullName, runScript } from "./drivers.ts";

const POLL_MS = 250;
const FINALIZER = "test.trireme.dev/attacher";

export class Controller {
  readonly #claims: ResourceClient<Any>;
  readonly #volumes: ResourceClient<Any>;
  readonly #attachments: ResourceClient<Any>;
  readonly #dir: string;
  readonly #drivers: readonly DriverName[];

  constructor(client: ApiClient, dir: string, drivers: readonly DriverName[]) {
    const all = (resource: string, group = "") =>
      client.resource({ group, version: "v1", resource, namespaced: false });
    this.#claims = all("persistentvolumeclaims");
    this.#volumes = all("persistentvolumes");
    this.#attachments = all("volumeattachments", "storage.k8s.io");
    this.#dir = dir;
    this.#drivers = drivers;
  }

  async run(signal: AbortSignal): Promise<void> {
    while (!signal.aborted) {
      await this.#reconcile().catch(report);
      await sleep(POLL_MS);
    }
  }

  async #reconcile(): Promise<void> {
    const [claims, volumes, attachments] = await Promise.all([
      this.#claims.list(),
      this.#volumes.list(),
      this.#attachments.list(),
    ]);
    for (const driver of this.#drivers) {
      const name = fullName(driver);
      for (const claim of claims.items) {
        const { annotations, uid } = claim.metadata;
        if (annotations?.["volume.kubernetes.io/storage-provisioner"] !== name || claim.spec.volumeName) continue;
        if (!volumes.items.some(({ metadata }) => metadata.name === `pvc-${uid}`))
          await this.#provision(driver, claim).catch(report);
      }
      for (const volume of volumes.items.filter(({ spec }) => spec.csi?.driver === name)) {
        const own = attachments.items.filter(({ spec }) => spec.source.persistentVolumeName === volume.metadata.name);
        for (const attachment of own)
          await this.#attach(driver, volume.spec.csi.volumeHandle, attachment).catch(report);
        if (own.length === 0) await this.#reclaim(driver, volume).catch(report);
      }
    }
  }

  async #provision(driver: DriverName, { metadata: { namespace, name, uid }, spec }: Any): Promise<void> {
    const ID = `pvc-${uid}`;
    const { storage } = spec.resources.requests;
    await runScript(this.#dir, DRIVERS[driver].create, { ID, BYTES: String(parseQuantity(storage).value) });
    await this.#volumes.create({
      metadata: { name: ID, annotations: { "pv.kubernetes.io/provisioned-by": fullName(driver) } },
      spec: {
        accessModes: spec.accessModes,
        capacity: { storage },
        claimRef: { apiVersion: "v1", kind: "PersistentVolumeClaim", namespace, name, uid },
        csi: { driver: fullName(driver), volumeHandle: ID },
        persistentVolumeReclaimPolicy: "Delete",
        storageClassName: spec.storageClassName,
      },
    });
  }

  async #reclaim(driver: DriverName, { metadata, spec, status }: Any): Promise<void> {
    if (status?.phase !== "Released" || spec.persistentVolumeReclaimPolicy !== "Delete") return;
    await runScript(this.#dir, DRIVERS[driver].remove, { ID: spec.csi.volumeHandle });
    await this.#volumes.delete(metadata.name);
  }

  /** Attaches or detaches. It does not refuse a second node, which would hide a fault of Trireme. */
  async #attach(driver: DriverName, ID: string, attachment: Any): Promise<void> {
    const { metadata, spec, status } = attachment;
    const run = (script: string) => runScript(this.#dir, script, { ID, NODE: spec.nodeName });
    const setFinalizers = (...finalizers: string[]) =>
      this.#attachments.update({ ...attachment, metadata: { ...metadata, finalizers } });
    if (metadata.deletionTimestamp !== undefined) {
      await run(`mkdir -p detached/$ID
        [ ! -d attached/$ID/$NODE ] || mv attached/$ID/$NODE detached/$ID
        ${DRIVERS[driver].revoke ?? ""}
        rm -rf detached/$ID/$NODE`);
      await setFinalizers();
    } else if (status?.attached !== true) {
      const held = await setFinalizers(FINALIZER);
      await run("mkdir -p attached/$ID/$NODE");
      await this.#attachments.updateStatus({ ...held, status: { attached: true } });
    }
  }
}

function report(thrown: unknown): void {
  console.error(`test driver, will retry: ${errorFrom(thrown).message}`);
}
