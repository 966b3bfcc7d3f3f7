import { TriremeError, ignoring } from "@trireme/base";
import type { Cri } from "@trireme/cri";
import type { TenantSource } from "../cluster/tenants.ts";
import { POD_NAMESPACE } from "../model/labels.ts";

/** Enough for several hundred ordinary containers. In containerd's memory, records take about three times their size. */
const MAX_MIB = 16;

/**
 * Bounds containerd's records of each tenant's containers, including ended ones. It loads all records at each start.
 * Beyond its memory limit it would never start again, and so could not remove them.
 */
export class RecordShares {
  private readonly cri: Pick<Cri, "listContainers" | "recordBytes" | "removeContainer">;
  private readonly tenants: Pick<TenantSource, "of">;
  /** By the ID of a container. */
  private readonly sizes = new Map<string, number>();

  constructor(cri: RecordShares["cri"], tenants: RecordShares["tenants"]) {
    this.cri = cri;
    this.tenants = tenants;
  }

  /** Removes a created container and throws, unless it fits. Only the record shows what its image has added. */
  async admit(namespace: string, id: string): Promise<void> {
    const project = this.tenants.of(namespace)?.project;
    if (project === undefined) return;
    try {
      if ((await this.bytesOf(project)) <= MAX_MIB * 2 ** 20) return;
      const problem = `the definitions of the containers of project ${project} exceed ${MAX_MIB} MiB on this node`;
      throw new TriremeError("Invalid", `${problem}; delete finished pods, or shorten the environment`);
    } catch (thrown) {
      await this.cri.removeContainer(id);
      throw thrown;
    }
  }

  private async bytesOf(project: string): Promise<number> {
    const { cri, sizes, tenants } = this;
    const containers = await cri.listContainers();
    const present = new Set(containers.map(({ id }) => id));
    for (const id of sizes.keys()) if (!present.has(id)) sizes.delete(id);
    let total = 0;
    for (const { id, labels } of containers) {
      if (tenants.of(labels[POD_NAMESPACE] ?? "")?.project !== project) continue;
      const bytes = sizes.get(id) ?? (await ignoring("NotFound", cri.recordBytes(id))) ?? 0;
      sizes.set(id, bytes);
      total += bytes;
    }
    return total;
  }
}
