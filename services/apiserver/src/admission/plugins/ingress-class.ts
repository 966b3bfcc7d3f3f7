import {
  INGRESSCLASSES,
  INGRESS_CLASS_ANNOTATION,
  type Ingress,
  type IngressClass,
  type KubeObject,
  type Resource,
  groupResource,
} from "@trireme/api";
import { defaultIngressClassOf } from "@trireme/contracts";
import type { AdmissionPlugin } from "../plugin.ts";

/** Assigns the default IngressClass to an Ingress that does not specify a class. */
export const defaultIngressClass: AdmissionPlugin = {
  name: "DefaultIngressClass",
  appliesTo: ({ resource, subresource, old }) =>
    groupResource(resource) === "ingresses.networking.k8s.io" && subresource === undefined && old === undefined,
  mutate({ object, cluster }) {
    const ingress = object as Ingress;
    const { annotations = {} } = ingress.metadata;
    if (ingress.spec?.ingressClassName !== undefined || annotations[INGRESS_CLASS_ANNOTATION] !== undefined)
      return object;
    const found = defaultIngressClassOf([...cluster.list(INGRESSCLASSES as Resource)] as IngressClass[]);
    if (found === undefined) return object;
    return { ...ingress, spec: { ...ingress.spec, ingressClassName: found.metadata.name } } as KubeObject;
  },
};
