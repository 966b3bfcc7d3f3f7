import { CONFIGMAPS, type Namespace, type Resource, SERVICEACCOUNTS, apiVersionOf } from "@trireme/api";
import type { TxnOp } from "@trireme/store-client";
import { encodeObject } from "../../storage/codec.ts";
import { keyOfObject } from "../../storage/keys.ts";
import { stampNew } from "../metadata.ts";
import { type Strategy, type StrategyContext, fieldsAt } from "./strategy.ts";

/** Name of the ConfigMap that publishes the cluster CA in every namespace. */
export const ROOT_CA_CONFIGMAP = "kube-root-ca.crt";

export const namespaces: Strategy<Namespace> = {
  fields: fieldsAt("status.phase"),
  prepareForCreate(namespace) {
    const { metadata, spec } = namespace;
    const labels = { ...metadata.labels, "kubernetes.io/metadata.name": metadata.name };
    const finalizers = [...new Set([...(spec?.finalizers ?? []), "kubernetes"])];
    return {
      ...namespace,
      metadata: { ...metadata, labels },
      spec: { ...spec, finalizers },
      status: { phase: "Active" },
    };
  },
  // Only the `finalize` subresource changes `spec.finalizers`, so that a namespace is emptied before it is removed.
  scope(incoming, current, subresource) {
    const [base, source] = subresource === "finalize" ? [current, incoming] : [incoming, current];
    const finalizers = source.spec?.finalizers;
    return { ...base, spec: finalizers === undefined ? {} : { finalizers } };
  },
  effects(next, current, context) {
    return { next, preconditions: [], also: current === undefined ? defaultObjects(context) : [] };
  },
  markTerminating: (namespace) => ({ ...namespace, status: { ...namespace.status, phase: "Terminating" } }),
  hasOwnFinalizers: ({ spec }) => (spec?.finalizers ?? []).length > 0,
};

/** Creates the default ServiceAccount and root CA ConfigMap atomically with the namespace, so pods need not wait. */
function defaultObjects({ at: { name: namespace }, nowMs, rootCa }: StrategyContext): TxnOp[] {
  const create = (resource: Resource, name: string, content: object = {}): TxnOp => {
    const object = {
      apiVersion: apiVersionOf(resource),
      kind: resource.kind,
      metadata: { name, namespace },
      ...content,
    };
    return { put: { key: keyOfObject(resource, namespace, name), value: encodeObject(stampNew(object, nowMs)) } };
  };
  const account = create(SERVICEACCOUNTS as Resource, "default");
  if (rootCa === undefined) return [account];
  return [account, create(CONFIGMAPS as Resource, ROOT_CA_CONFIGMAP, { data: { "ca.crt": rootCa } })];
}
