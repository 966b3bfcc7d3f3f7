import type { Api, KubeObject, ResourceName } from "@trireme/api";
import { TriremeError } from "@trireme/base";

export interface Write {
  readonly verb: "create" | "update" | "patch" | "delete";
  readonly resource: string;
  readonly name: string;
  readonly body?: unknown;
  readonly dryRun?: boolean;
  readonly onWarnings?: (headers: string) => void;
}

/** The objects by resource, such as `pods`. Each request for a resource with the value `Forbidden` is rejected. */
export type Stored = Readonly<Record<string, readonly object[] | "Forbidden">>;

/** Returns an API that reads `stored`, without selectors, and only records its writes. `respond` answers those. */
export function fakeApi(stored: Stored = {}, respond = ({ body }: Write): unknown => body) {
  const writes: Write[] = [];
  const resourceApi = ({ resource }: ResourceName, namespace?: string) => {
    const read = (): KubeObject[] => {
      const found = stored[resource] ?? [];
      if (found === "Forbidden") throw new TriremeError("Forbidden", `${resource} is forbidden`);
      return (found as KubeObject[]).filter(({ metadata }) => !namespace || metadata.namespace === namespace);
    };
    const write = async (request: Omit<Write, "resource">): Promise<unknown> => {
      read();
      writes.push({ ...request, resource });
      return respond(writes.at(-1)!);
    };
    return {
      list: async () => ({ items: read() }),
      async get(name: string) {
        const found = read().find(({ metadata }) => metadata.name === name);
        if (found === undefined) throw new TriremeError("NotFound", `${name} is not found`);
        return found;
      },
      create: (body: KubeObject) => write({ verb: "create", name: body.metadata.name, body }),
      update: (body: KubeObject) => write({ verb: "update", name: body.metadata.name, body }),
      patch: (name: string, patch: object) => write({ verb: "patch", name, ...patch }),
      delete: (name: string) => write({ verb: "delete", name }),
    };
  };
  return { api: { resource: resourceApi } as unknown as Api, writes };
}

export const settingsOf = (data: Record<string, string>, annotations = {}): Stored => ({
  configmaps: [{ metadata: { namespace: "kube-system", name: "trireme-settings", annotations }, data }],
});

export const node = (name: string, isReady = true, annotations = {}) => ({
  metadata: { name, annotations },
  status: { conditions: [{ type: "Ready", status: isReady ? "True" : "False" }], addresses: [{ address: "10.0.0.1" }] },
});
