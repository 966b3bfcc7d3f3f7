/** A metrics adapter in a pod. Like real ones, it accepts only the front proxy of `extension-apiserver-authentication`. */
import { createCa, issue } from "@trireme/pki";
import { type Any, applyText, getJson, kubectl } from "../cluster.ts";
import { eventually, expectThat } from "../process.ts";

const APIS = [
  { group: "custom.metrics.k8s.io", version: "v1beta2" },
  { group: "external.metrics.k8s.io", version: "v1beta1" },
];
const API_SERVICES = APIS.map(({ group, version }) => `apiservice/${version}.${group}`);

/** Serves the value N for the metric `load-N`, only to the autoscaler. Pod metrics describe the adapter's own pod. */
const PROGRAM = `
const { cert, key, ca, names } = JSON.parse(process.env.CONFIG);
require("https").createServer({ cert, key, ca, requestCert: true }, ({ url, headers, socket }, response) => {
  const send = (code, body) => response.writeHead(code, { "content-type": "application/json" }).end(JSON.stringify(body));
  if (!names.includes(socket.getPeerCertificate().subject.CN)) return send(401, {});
  const value = /\\/load-(\\d+)/.exec(url)?.[1];
  if (value === undefined) return send(200, { kind: "APIResourceList", resources: [] });
  if (headers["x-remote-user"] !== "system:serviceaccount:kube-system:horizontal-pod-autoscaler") return send(403, {});
  send(200, { items: [{ describedObject: { name: require("os").hostname() }, value }] });
}).listen(8443);`;

/** Starts the Deployment `adapter` and waits until its APIs are available. `image` must contain Node.js. */
export async function startAdapter(namespace: string, image: string): Promise<void> {
  const ca = await createCa("adapter CA");
  const pair = await issue({ ca, cn: "adapter", sans: [`adapter.${namespace}.svc`], server: true });
  const { data } = await getJson("configmap", "extension-apiserver-authentication", "-n", "kube-system");
  const config = {
    ...pair,
    ca: data["requestheader-client-ca-file"],
    names: JSON.parse(data["requestheader-allowed-names"]),
  };
  const metadata = { name: "adapter", namespace };
  const labels = { app: "adapter" };
  const env = [{ name: "CONFIG", value: JSON.stringify(config) }];
  const containers = [{ name: "c", image, command: ["/usr/local/bin/node", "-e", PROGRAM], env }];
  const template = { metadata: { labels }, spec: { containers, terminationGracePeriodSeconds: 0 } };
  const items = [
    { apiVersion: "apps/v1", kind: "Deployment", metadata, spec: { selector: { matchLabels: labels }, template } },
    {
      apiVersion: "v1",
      kind: "Service",
      metadata,
      spec: { selector: labels, ports: [{ port: 443, targetPort: 8443 }] },
    },
    ...APIS.map((api) => ({
      apiVersion: "apiregistration.k8s.io/v1",
      kind: "APIService",
      metadata: { name: `${api.version}.${api.group}` },
      spec: { ...api, service: metadata, caBundle: btoa(ca.cert), groupPriorityMinimum: 100, versionPriority: 100 },
    })),
  ];
  await applyText(JSON.stringify({ apiVersion: "v1", kind: "List", items }));
  await eventually("the APIs of the adapter are available", async () => {
    const { items: services } = JSON.parse(await kubectl("get", "-o", "json", ...API_SERVICES));
    const conditions = services.map(({ status }: Any) => status.conditions[0]);
    const isAvailable = conditions.every(({ status }: Any) => status === "True");
    expectThat(isAvailable, JSON.stringify(conditions));
  });
}

export async function unregisterAdapter(): Promise<void> {
  await kubectl("delete", "--ignore-not-found", ...API_SERVICES);
}
