import type { ClientCommand } from "@trireme/extensions";
import type { Api } from "@trireme/operations";
import { pathOf } from "../model/kinds.ts";
import { FIELD_MANAGER, request } from "./http.ts";

/** Returns the port of @trireme/operations. Its writes become one entry of the history, however long they take. */
export function operationsApi(command?: ClientCommand): Api {
  return {
    resource({ group, version, resource }, namespace) {
      const path = (name?: string): string =>
        pathOf({ apiVersion: group ? `${group}/${version}` : version, resource }, namespace, name);
      const patching = { method: "PATCH", contentType: "application/merge-patch+json", command };
      return {
        get: (name) => request(path(name)),
        list: (query = {}) => request(path(), { query }),
        create: (body) => request(path(), { method: "POST", body, command, query: { fieldManager: FIELD_MANAGER } }),
        patch: (name, { body }) => request(path(name), { ...patching, body, query: { fieldManager: FIELD_MANAGER } }),
        delete: (name, body) => request(path(name), { method: "DELETE", body, command }),
      };
    },
  };
}
