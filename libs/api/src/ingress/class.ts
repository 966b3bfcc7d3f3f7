import type { Ingress, IngressClass } from "../kinds.ts";
import { newestOf } from "../storage-class.ts";

/** `spec.controller` of the IngressClasses whose Ingresses the nodes' proxies serve. */
export const INGRESS_CONTROLLER = "trireme.dev/ingress";
/** Annotation on the IngressClass for Ingresses without a class. */
export const IS_DEFAULT_INGRESS_CLASS = "ingressclass.kubernetes.io/is-default-class";
/** The class of Ingresses before `spec.ingressClassName` existed. */
export const INGRESS_CLASS_ANNOTATION = "kubernetes.io/ingress.class";

/** The Service through which clients reach the proxies. */
export const INGRESS_SERVICE = { namespace: "kube-system", name: "ingress" } as const;

/**
 * Annotation of {@link INGRESS_SERVICE}: thumbprint of the cluster's ACME account. The response of a proxy to any HTTP-01
 * challenge consists of the challenge's token and this text (RFC 8555, 8.1).
 */
export const ACME_THUMBPRINT = "trireme.dev/acme-thumbprint";

/** Returns the class for new Ingresses without one. */
export function defaultIngressClassOf(classes: readonly IngressClass[]): IngressClass | undefined {
  return newestOf(classes.filter(({ metadata }) => metadata.annotations?.[IS_DEFAULT_INGRESS_CLASS] === "true"));
}

/** Returns the Ingresses of the built-in controller. Those without a class are older than the default class. */
export function managedIngresses(ingresses: readonly Ingress[], classes: readonly IngressClass[]): Ingress[] {
  const own = new Set(
    classes.flatMap(({ metadata, spec }) => (spec?.controller === INGRESS_CONTROLLER ? metadata.name : [])),
  );
  const fallback = defaultIngressClassOf(classes)?.metadata.name;
  return ingresses.filter(({ metadata, spec }) => {
    const name = spec?.ingressClassName ?? metadata.annotations?.[INGRESS_CLASS_ANNOTATION] ?? fallback;
    return name !== undefined && own.has(name) && metadata.deletionTimestamp === undefined;
  });
}
