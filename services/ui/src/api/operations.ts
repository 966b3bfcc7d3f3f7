import { APPLY_PATH, type Api, type KubeObject, type ResourceApi, type ResourceName } from "@trireme/api";
import type { ClientCommand } from "@trireme/contracts";
import { pathOf } from "../model/kinds.ts";
import { FIELD_MANAGER, request } from "./http.ts";

const PATCH_TYPES = { merge: "merge-patch+json", json: "json-patch+json", apply: "apply-patch+yaml" };

/** Returns the port of shared code. With `command`, its writes become one entry of the history, however long they take. */
export function operationsApi(command?: ClientCommand): Api {
  return {
    resource<T extends KubeObject>({ group, version, resource }: ResourceName, namespace?: string) {
      const apiVersion = group ? `${group}/${version}` : version;
      const path = (name?: string): string => pathOf({ apiVersion, resource }, namespace, name);
      const port: ResourceApi<T> = {
        get: (name) => request(path(name)),
        async list(query = {}) {
          const { items, kind } = await request<{ items: T[]; kind: string }>(path(), { query });
          return { items: items.map((item) => ({ ...item, apiVersion, kind: kind.replace(/List$/, "") })) };
        },
        create: (body) => request(path(), { method: "POST", body, command, query: { fieldManager: FIELD_MANAGER } }),
        update: (body) => request(path(body.metadata.name), { method: "PUT", body, command }),
        patch(name, { type, body, dryRun, onWarnings = () => {}, ...options }) {
          const query = { fieldManager: FIELD_MANAGER, ...options, dryRun: dryRun ? "All" : undefined };
          const contentType = `application/${PATCH_TYPES[type]}`;
          return request(path(name), { method: "PATCH", body, contentType, query, onWarnings, command });
        },
        delete: (name, body) => request(path(name), { method: "DELETE", body, command }),
      };
      return port;
    },
    applyManifest: (body, query) => request(APPLY_PATH, { method: "POST", body, query, command }),
  };
}

export const api = operationsApi();
