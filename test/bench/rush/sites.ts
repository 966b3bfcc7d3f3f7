/** The image of the benchmark, and the two ways in which it is scaled. */
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { REQUESTS_PER_SECOND } from "@trireme/contracts";
import { layerOf, packImages } from "../../../deploy/images/image.ts";
import { must } from "../../e2e/process.ts";

export const MIN_REPLICAS = 2;
const MAX_REPLICAS = 12;
const TARGET_RATE = 7;
const IMAGE = "bench.test/rush:1";
const PORT = 8080;

/** Returns an image archive with this Node, its libraries and server.ts. */
export async function imageArchive(): Promise<Buffer> {
  const libraries = (await must("ldd", [process.execPath])).match(/\/\S+/g) ?? [];
  const file = (path: string, source: string) =>
    ({ type: "file", path, content: readFileSync(source), mode: 0o755 }) as const;
  const layer = await layerOf([
    file("bin/node", process.execPath),
    file("server.mts", join(import.meta.dirname, "server.ts")),
    ...libraries.map((path) => file(path.slice(1), path)),
  ]);
  const config = { entrypoint: ["/bin/node", "/server.mts"] };
  return packImages([{ name: IMAGE, layers: [layer], config }], process.arch);
}

/** Returns the compose file of the Deployment `web`. */
export function composeFile(name: string, host: string): object {
  const autoscale = { min: MIN_REPLICAS, max: MAX_REPLICAS, requests_per_second: TARGET_RATE };
  const web = { image: IMAGE, restart: "always", "x-trireme": { host, port: PORT, https: false, autoscale } };
  return { name, services: { web } };
}

/** Returns the same as manifests, with the probe that the compose file gets. The autoscaler has Kubernetes' defaults. */
export function manifests(namespace: string, host: string): object {
  const metadata = { namespace, name: "web" };
  const labels = { app: "web" };
  const startupProbe = { tcpSocket: { port: PORT }, periodSeconds: 5, failureThreshold: 100 };
  const template = { metadata: { labels }, spec: { containers: [{ name: "web", image: IMAGE, startupProbe }] } };
  const path = { path: "/", pathType: "Prefix", backend: { service: { name: "web", port: { number: PORT } } } };
  const object = {
    describedObject: { apiVersion: "v1", kind: "Service", name: "web" },
    metric: { name: REQUESTS_PER_SECOND },
    target: { type: "AverageValue", averageValue: String(TARGET_RATE) },
  };
  const scaling = {
    scaleTargetRef: { apiVersion: "apps/v1", kind: "Deployment", name: "web" },
    minReplicas: MIN_REPLICAS,
    maxReplicas: MAX_REPLICAS,
    metrics: [{ type: "Object", object }],
  };
  const item = (apiVersion: string, kind: string, spec: object): object => ({ apiVersion, kind, metadata, spec });
  const items = [
    item("apps/v1", "Deployment", { replicas: MIN_REPLICAS, selector: { matchLabels: labels }, template }),
    item("v1", "Service", { selector: labels, ports: [{ port: PORT }] }),
    item("networking.k8s.io/v1", "Ingress", { rules: [{ host, http: { paths: [path] } }] }),
    item("autoscaling/v2", "HorizontalPodAutoscaler", scaling),
  ];
  return { apiVersion: "v1", kind: "List", items };
}
