import {
  INGRESS_CLASS_ANNOTATION,
  IS_DEFAULT_INGRESS_CLASS,
  type Ingress,
  type IngressClass,
  OWN_TLS_ACME,
  newestOf,
} from "@trireme/api";
import { parseIngressOptions } from "./options.ts";

/** `spec.controller` value that assigns an IngressClass to the built-in ingress controller. */
export const INGRESS_CONTROLLER = "trireme.dev/ingress";

/** The Service that exposes the ingress proxies. */
export const INGRESS_SERVICE = { namespace: "kube-system", name: "ingress" } as const;

/** The body of the ingress proxy's own response with the status 404. */
export const NO_INGRESS_TEXT = "no Ingress has this host and path";

/** Annotations that enable automatic ACME certificates for an Ingress. */
export const TLS_ACME = ["kubernetes.io/tls-acme", OWN_TLS_ACME];

/** Whether an Ingress requests its certificates from the cluster's ACME issuer. */
export function usesAcme({ metadata }: Ingress): boolean {
  return TLS_ACME.some((key) => metadata.annotations?.[key] === "true");
}

/** Returns the names of the Services that an Ingress routes to. */
export function backendServices({ spec }: Ingress): string[] {
  const paths = (spec?.rules ?? []).flatMap(({ http }) => http?.paths ?? []);
  const backends = [spec?.defaultBackend, ...paths.map(({ backend }) => backend)];
  return [...new Set(backends.flatMap((backend) => backend?.service?.name ?? []))];
}

/** Returns the names of the Secrets with the certificates and the users of an Ingress. */
export function ingressSecrets({ metadata, spec }: Ingress): string[] {
  const { authSecret } = parseIngressOptions(metadata.annotations).options;
  return [authSecret, ...(spec?.tls ?? []).map(({ secretName }) => secretName)].flatMap((name) => name || []);
}

/** Returns the default IngressClass. If several are marked as the default, the newest wins. */
export function defaultIngressClassOf(classes: readonly IngressClass[]): IngressClass | undefined {
  return newestOf(classes.filter(({ metadata }) => metadata.annotations?.[IS_DEFAULT_INGRESS_CLASS] === "true"));
}

/** Returns the Ingresses that the built-in controller manages. An Ingress without a class uses the default class. */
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
