import type { Pod, Service } from "@trireme/api";
import { TriremeError } from "@trireme/base";
import type { Informer } from "@trireme/controller";
import { serviceEnvironment } from "../../model/spec/service-environment.ts";
import type { Volumes } from "../../storage/volumes/volumes.ts";

/** Per-pod file that caches the Service environment variables. */
const FILE = "services.json";
/** The kernel's size limit for a process environment. */
const MAX_BYTES = 2 * 1024 * 1024;

/** Service environment variables. Cached per pod, so that containers can restart while no apiserver is available. */
export class ServiceLinks {
  private readonly services: Pick<Informer<Service>, "hasSynced" | "list">;
  private readonly volumes: Pick<Volumes, "readFile" | "writeFile">;

  constructor(services: ServiceLinks["services"], volumes: ServiceLinks["volumes"]) {
    this.services = services;
    this.volumes = volumes;
  }

  async variablesFor(pod: Pod): Promise<ReadonlyMap<string, string>> {
    const { uid = "" } = pod.metadata;
    if (this.services.hasSynced) {
      const variables = serviceEnvironment(pod, this.services.list());
      await this.volumes.writeFile(uid, FILE, JSON.stringify([...variables]), 0o600);
      return variables;
    }
    const cached = await this.volumes.readFile(uid, FILE, MAX_BYTES);
    if (cached !== "") return new Map(JSON.parse(cached) as [string, string][]);
    const message = "services have not yet been read at least once, cannot construct envs";
    throw new TriremeError("ServiceUnavailable", message);
  }
}
