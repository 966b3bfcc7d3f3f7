import type {
  KubernetesObject,
  V1ConfigMap,
  V1Condition,
  V1Deployment,
  V1ObjectMeta,
  V1Service,
} from "@kubernetes/client-node";

export const GROUP = "example.com";
export const API_VERSION = `${GROUP}/v1`;
/** Label set on every object that the operator creates. The value is the Website's name. */
export const WEBSITE_LABEL = `${GROUP}/website`;
/** Finalizer that blocks deletion of a Website until its catalog entry is removed. */
export const FINALIZER = `${GROUP}/catalog`;

export interface Website extends KubernetesObject {
  metadata: V1ObjectMeta & { name: string; namespace: string };
  spec: {
    path: string;
    pages: Record<string, string>;
    theme: "light" | "dark" | "custom";
    style?: string;
    replicas: number;
  };
  status?: WebsiteStatus;
}

export interface WebsiteStatus {
  observedGeneration?: number;
  replicas: number;
  address: string;
  conditions: V1Condition[];
}

const STYLES = { light: "body{color:#222;background:#fff}", dark: "body{color:#eee;background:#222}" };

/** Returns the desired child objects for a Website. They are garbage-collected when the Website is deleted. */
export function objectsOf(website: Website): [V1ConfigMap, V1Deployment, V1Service] {
  const { name, namespace, uid } = website.metadata;
  const labels = { [WEBSITE_LABEL]: name };
  const owner = {
    apiVersion: API_VERSION,
    kind: "Website",
    name,
    uid: uid!,
    controller: true,
    blockOwnerDeletion: true,
  };
  const metadata = { name: `website-${name}`, namespace, labels, ownerReferences: [owner] };
  const container = {
    name: "httpd",
    image: "trireme.local/website:1",
    ports: [{ name: "http", containerPort: 8080 }],
    readinessProbe: { tcpSocket: { port: "http" }, periodSeconds: 2 },
    resources: { requests: { cpu: "5m", memory: "4Mi" }, limits: { memory: "16Mi" } },
    securityContext: {
      allowPrivilegeEscalation: false,
      readOnlyRootFilesystem: true,
      runAsNonRoot: true,
      runAsUser: 10001,
      capabilities: { drop: ["ALL"] },
    },
    volumeMounts: [{ name: "pages", mountPath: "/srv" }],
  };
  return [
    { apiVersion: "v1", kind: "ConfigMap", metadata, data: filesOf(website.spec) },
    {
      apiVersion: "apps/v1",
      kind: "Deployment",
      metadata,
      spec: {
        replicas: website.spec.replicas,
        selector: { matchLabels: labels },
        template: {
          metadata: { labels },
          spec: { containers: [container], volumes: [{ name: "pages", configMap: { name: metadata.name } }] },
        },
      },
    },
    {
      apiVersion: "v1",
      kind: "Service",
      metadata,
      spec: { selector: labels, ports: [{ name: "http", port: 80, targetPort: "http" }] },
    },
  ];
}

function filesOf({ pages, theme, style }: Website["spec"]): Record<string, string> {
  const css = theme === "custom" ? (style ?? "") : STYLES[theme];
  const html = (title: string, text: string) =>
    `<!doctype html><title>${escape(title)}</title><style>${css}</style><h1>${escape(title)}</h1><p>${escape(text)}</p>\n`;
  return Object.fromEntries(Object.entries(pages).map(([page, text]) => [`${page}.html`, html(page, text)]));
}

function escape(text: string): string {
  return text.replaceAll("&", "&amp;").replaceAll("<", "&lt;");
}

/** Computes a Website's status. `now` is used as `lastTransitionTime` if the Ready condition changes. */
export function statusOf(website: Website, deployment: V1Deployment | undefined, now: Date): WebsiteStatus {
  const { name, namespace, generation } = website.metadata;
  const available = deployment?.status?.availableReplicas ?? 0;
  const wanted = website.spec.replicas;
  const ready = available >= wanted;
  const before = website.status?.conditions.find(({ type }) => type === "Ready");
  const status = ready ? "True" : "False";
  const condition = {
    type: "Ready",
    status,
    reason: ready ? "Available" : "Starting",
    message: `${available} of ${wanted} replicas are available`,
    lastTransitionTime: before?.status === status ? before.lastTransitionTime : now,
    observedGeneration: generation!,
  };
  return {
    observedGeneration: generation!,
    replicas: available,
    address: `http://website-${name}.${namespace}.svc`,
    conditions: [condition],
  };
}
