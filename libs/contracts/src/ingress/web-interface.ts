/** The Ingress that serves the web interface under a host name. Pure. */
import { type Ingress, type KubeObject, PROXY_PREFIX, type Service } from "@trireme/api";

/** The Ingress, and the Secret with its certificate. */
export const WEB_INGRESS = { namespace: "kube-system", name: "web-interface" } as const;

const API_SERVICE = { namespace: "default", name: "kubernetes" } as const;

export const isWebIngress = ({ metadata }: KubeObject): boolean =>
  metadata.namespace === WEB_INGRESS.namespace && metadata.name === WEB_INGRESS.name;

/** Returns the host that is served, if the Ingress exists and is turned on. */
export const webHostOf = (ingress: Ingress | undefined): string | undefined => ingress?.spec?.tls?.[0]?.hosts?.[0];

/**
 * Returns the Ingress for a host, or for none. The hosts of `present` stay in its rules, which reserves them: browsers
 * keep tokens by origin, and the next owner of the host could read them.
 */
export function webIngress(host: string | undefined, present: Ingress | undefined): Ingress {
  const hosts = new Set([...(present?.spec?.rules ?? []).map((rule) => rule.host), host].flatMap((one) => one ?? []));
  const backend = { service: { name: API_SERVICE.name, port: { number: 443 } } };
  const annotations = {
    "kubernetes.io/tls-acme": "true",
    "nginx.ingress.kubernetes.io/limit-connections": "128",
    [`${PROXY_PREFIX}response-headers`]: "Strict-Transport-Security: max-age=2592000",
  };
  return {
    metadata: {
      ...present?.metadata,
      ...WEB_INGRESS,
      annotations: { ...present?.metadata.annotations, ...annotations },
    },
    spec: {
      ingressClassName: "trireme",
      // All paths have a route. Otherwise, another Ingress without a host could serve scripts of this origin.
      rules: [...hosts].map((one) => ({ host: one, http: { paths: [{ path: "/", pathType: "Prefix", backend }] } })),
      tls: host === undefined ? [] : [{ hosts: [host], secretName: WEB_INGRESS.name }],
    },
  };
}

type ServiceOf = (namespace: string, name: string) => Service | undefined;

/** Lets the Ingresses of kube-system name the Service of the API, in whose own namespace tenants may write. */
export function withApiService(serviceOf: ServiceOf): ServiceOf {
  return (namespace, name) =>
    serviceOf(
      namespace === WEB_INGRESS.namespace && name === API_SERVICE.name ? API_SERVICE.namespace : namespace,
      name,
    );
}
