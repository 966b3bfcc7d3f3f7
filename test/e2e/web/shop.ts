/** The projects that the tests and the screenshots of the web interface show. */
import { BUSYBOX_IMAGE, NAME_LABEL, PART_OF_LABEL } from "@trireme/contracts";
import { applyText, freshNamespace, kubectl, livePods } from "../cluster.ts";
import { eventually, expectThat } from "../process.ts";

export const SHOP = "webshop";
export const WIKI = "wiki";
export const PASSWORD = "correct-horse-battery";
/** Markup and escape sequences, which pods log and objects contain. */
export const HOSTILE = '<img src=x onerror="document.title=1">\u001b]0;title\u0007';

const SERVE = `mkdir /www; echo ok >/www/index.html; httpd -p 8080 -h /www; echo "listening on :8080"`;
const WORK = `i=0; while [ $i -lt $((RANDOM % 3000)) ]; do i=$((i+1)); done`;
const REQUESTS = `while sleep 4; do ${WORK}; echo "GET /products/$((RANDOM % 900)) 200 $((RANDOM % 40 + 3))ms"; done`;
const CONNECT = `echo "checkout 2.4.1 starting"; echo "connecting to $DATABASE_URL"
case $DATABASE_URL in *@db:*) ;; *) echo "error: cannot resolve the host of the database"; exit 1;; esac`;

function service(app: string, name: string, replicas: number, script: string, container = {}, spec = {}): object[] {
  const labels = { [PART_OF_LABEL]: app, [NAME_LABEL]: name };
  const metadata = { name, namespace: app, labels };
  const resources = { requests: { cpu: "50m", memory: "16Mi" }, limits: { memory: "48Mi" } };
  const readinessProbe = { tcpSocket: { port: 8080 }, periodSeconds: 2 };
  const containers = [
    { name, image: BUSYBOX_IMAGE, command: ["sh", "-c", script], resources, readinessProbe, ...container },
  ];
  const template = { metadata: { labels }, spec: { terminationGracePeriodSeconds: 1, containers } };
  const kind = "volumeClaimTemplates" in spec ? "StatefulSet" : "Deployment";
  return [
    { apiVersion: "apps/v1", kind, metadata, spec: { replicas, selector: { matchLabels: labels }, template, ...spec } },
    { apiVersion: "v1", kind: "Service", metadata, spec: { selector: labels, ports: [{ port: 8080 }] } },
  ];
}

function ingress(namespace: string, name: string): object {
  const paths = [{ path: "/", pathType: "Prefix", backend: { service: { name, port: { number: 8080 } } } }];
  const spec = { rules: [{ host: `${namespace}.example.com`, http: { paths } }] };
  return { apiVersion: "networking.k8s.io/v1", kind: "Ingress", metadata: { name: namespace, namespace }, spec };
}

const claim = { accessModes: ["ReadWriteOnce"], resources: { requests: { storage: "1Gi" } } };

const OBJECTS = [
  {
    apiVersion: "v1",
    kind: "ConfigMap",
    metadata: { name: "settings", namespace: SHOP },
    data: { CURRENCY: "EUR", BANNER: "Free shipping" },
  },
  { apiVersion: "v1", kind: "Secret", metadata: { name: "database", namespace: SHOP }, stringData: { PASSWORD } },
  ...service(SHOP, "storefront", 3, `${SERVE}; ${REQUESTS}`, { envFrom: [{ configMapRef: { name: "settings" } }] }),
  ...service(
    SHOP,
    "checkout",
    1,
    `${CONNECT}; ${SERVE}; sleep 86400`,
    {
      env: [{ name: "DATABASE_URL", value: "postgres://shop@db:5432" }],
      envFrom: [{ secretRef: { name: "database" } }],
    },
    { strategy: { type: "Recreate" } },
  ),
  ...service(
    SHOP,
    "db",
    1,
    `${SERVE}; sleep 86400`,
    { volumeMounts: [{ name: "data", mountPath: "/data" }] },
    { serviceName: "db", volumeClaimTemplates: [{ metadata: { name: "data" }, spec: claim }] },
  ),
  ingress(SHOP, "storefront"),
  ...service(WIKI, "pages", 2, `${SERVE}; sleep 86400`),
  ingress(WIKI, "pages"),
];

export async function deployShop(): Promise<void> {
  await Promise.all([SHOP, WIKI].map(freshNamespace));
  await applyText(OBJECTS.map((object) => JSON.stringify(object)).join("\n---\n"));
  for (const namespace of [SHOP, WIKI]) {
    await kubectl("rollout", "status", "deployment,statefulset", "-n", namespace, "--timeout=180s");
  }
}

/** Gives `checkout` a wrong address. Returns the name of its new pod, once that has crashed. */
export async function breakCheckout(): Promise<string> {
  await kubectl("set", "env", "-n", SHOP, "deployment/checkout", "DATABASE_URL=postgres://shop@db-primary:5432");
  return eventually("checkout crashes", async () => {
    const [pod] = await livePods(`${NAME_LABEL}=checkout`, SHOP);
    expectThat(pod?.status.containerStatuses?.[0].restartCount > 0, "it has not restarted");
    return pod.metadata.name as string;
  });
}

/** The address of each page, by a name for its screenshot. */
export const PAGES: Readonly<Record<string, string>> = {
  overview: "/",
  projects: "/projects",
  project: `/projects/${SHOP}/${SHOP}`,
  ...Object.fromEntries(
    ["logs", "usage", "volumes", "releases", "timeline", "notifications", "yaml", "terminal"].map((tab) => [
      `project-${tab}`,
      `/projects/${SHOP}/${SHOP}/${tab}`,
    ]),
  ),
  deploy: "/deploy",
  map: "/map",
  traffic: "/map/traffic",
  timeline: "/timeline",
  resources: "/resources",
  pods: "/resources/pods",
  pod: `/resources/pods/${SHOP}/db-0`,
  secret: `/resources/secrets/${SHOP}/database`,
  node: "/resources/nodes/-/node1",
  cluster: "/cluster",
  ...Object.fromEntries(
    ["internals", "certificates", "backups", "safeguards", "notifications", "users", "audit"].map((tab) => [
      `cluster-${tab}`,
      `/cluster/${tab}`,
    ]),
  ),
};
