import { BINDINGS, type Status } from "@trireme/api";
import { type TriremeError, errorFrom } from "@trireme/base";
import { type ApiClient, errorFromStatus } from "@trireme/client";
import type { Binding } from "./core.ts";

/** Binds pods of one namespace in one transaction. Returns the error of each binding. */
export async function bindAll(
  client: () => ApiClient,
  bindings: readonly Binding[],
): Promise<(TriremeError | undefined)[]> {
  const { namespace } = bindings[0]!.pod.metadata;
  const items = bindings.map(({ pod: { metadata }, node }) => ({
    apiVersion: "v1",
    kind: "Binding",
    metadata: { name: metadata.name, namespace, uid: metadata.uid },
    target: { apiVersion: "v1", kind: "Node", name: node },
  }));
  try {
    const list = { apiVersion: "v1", kind: "BindingList", metadata: {}, items };
    const { details } = (await client().resource(BINDINGS, namespace).create(list)) as Status;
    const errors = new Map(details?.causes?.map((cause) => [cause.field, errorFromStatus(cause, 500)]));
    return items.map((_, i) => errors.get(`items[${i}]`));
  } catch (thrown) {
    const error = errorFrom(thrown);
    return items.map(() => error);
  }
}
