/** The objects and the records of a blog whose backend has been at ten times its load for three minutes. */
import { WARM_UP_SECONDS, formatTime } from "@trireme/api";
import { NAME_LABEL, PART_OF_LABEL, REQUESTS_PER_SECOND } from "@trireme/contracts";
import { TRAFFIC_PATH } from "@trireme/history";
import { gridOf, parseQuery } from "../../services/apiserver/src/http/records/parse-query.ts";

export const BLOG = "blog";

const MINUTE = 60_000;
const CREATED = Date.now() - 12 * MINUTE;
const RELEASED = CREATED + 5 * MINUTE;
const RUSH = CREATED + 9 * MINUTE;
const SCALED = RUSH + 30_000;
const REPLICAS = { backend: 4, db: 1, frontend: 1, idle: 0 };
const PODS = [
  ...["db", "frontend"].map((service) => ({ service, from: CREATED, to: Infinity })),
  ...[1, 2].flatMap(() => [
    { service: "backend", from: CREATED, to: RELEASED },
    { service: "backend", from: RELEASED, to: Infinity },
    { service: "backend", from: SCALED, to: Infinity },
  ]),
];

type Named = Record<string, unknown> & { readonly metadata: { readonly name: string } };
type Write = (path: string, body?: object, method?: string) => Promise<Record<string, unknown>>;

export async function createBlog(write: Write): Promise<void> {
  async function create(root: string, resource: string, object: Named, status?: object) {
    const path = `${root}/namespaces/${BLOG}/${resource}`;
    const created = await write(path, object);
    if (status) await write(`${path}/${object.metadata.name}/status`, { ...created, status }, "PUT");
    return created["metadata"] as { uid: string };
  }
  await write("/api/v1/namespaces", { metadata: { name: BLOG } });
  for (const [name, replicas] of Object.entries(REPLICAS)) {
    const labels = { [PART_OF_LABEL]: BLOG, [NAME_LABEL]: name };
    const metadata = { name, labels };
    const template = {
      metadata: { labels, annotations: { [WARM_UP_SECONDS]: "0" } },
      spec: { containers: [{ name, image: name }] },
    };
    await create("/api/v1", "services", { metadata, spec: { selector: labels, ports: [{ port: 80 }] } });
    const spec = { replicas, selector: { matchLabels: labels }, template };
    const { uid } = await create("/apis/apps/v1", "statefulsets", { metadata, spec });
    const ownerReferences = [{ apiVersion: "apps/v1", kind: "StatefulSet", name, uid, controller: true }];
    for (let n = 0; n < replicas; n++) {
      const pod = { ...template, metadata: { name: `${name}-${n}`, labels, ownerReferences } };
      await create("/api/v1", "pods", pod, { phase: "Running", conditions: [{ type: "Ready", status: "True" }] });
    }
  }
  await create("/apis/autoscaling/v2", "horizontalpodautoscalers", AUTOSCALER, AUTOSCALER_STATUS);
  await create("/apis/trireme.dev/v1", "projects", { metadata: { name: BLOG }, spec: {} }, RELEASES);
  await create("/apis/trireme.dev/v1", "healthreports", REPORT);
  await create("/api/v1", "events", SCALING);
}

const MEASURED = { describedObject: { kind: "Service", name: "backend" }, metric: { name: REQUESTS_PER_SECOND } };
const AUTOSCALER = {
  metadata: { name: "backend", labels: { [PART_OF_LABEL]: BLOG, [NAME_LABEL]: "backend" } },
  spec: {
    scaleTargetRef: { apiVersion: "apps/v1", kind: "StatefulSet", name: "backend" },
    minReplicas: 2,
    maxReplicas: 4,
    metrics: [{ type: "Object", object: { ...MEASURED, target: { type: "AverageValue", averageValue: "7" } } }],
  },
};
const AUTOSCALER_STATUS = {
  desiredReplicas: 4,
  currentMetrics: [{ type: "Object", object: { ...MEASURED, current: { averageValue: "17500m" } } }],
  conditions: [{ type: "ScalingLimited", status: "True", reason: "TooManyReplicas" }],
};
const RELEASES = {
  revisions: [
    { revision: 1, commit: "1111111", commitSubject: "Add comments", time: formatTime(CREATED), outcome: "good" },
    { revision: 2, commit: "2222222", commitSubject: "Cache the feed", time: formatTime(RELEASED), outcome: "good" },
  ],
};
const STATES = { backend: "Down", db: "Healthy", frontend: "Healthy", idle: "Stopped" };
const REPORT = {
  metadata: { name: BLOG },
  applications: [
    {
      name: BLOG,
      state: "Down",
      since: formatTime(RUSH),
      services: Object.entries(STATES).map(([name, state]) => ({ kind: "StatefulSet", name, state })),
    },
  ],
};
const SCALING = {
  metadata: { name: "scaling" },
  involvedObject: { apiVersion: "autoscaling/v2", kind: "HorizontalPodAutoscaler", namespace: BLOG, name: "backend" },
  type: "Normal",
  reason: "SuccessfulRescale",
  message: "New size: 4; reason: requests-per-second above target",
};

/** Returns the history of traffic or usage that a URL requests. Nodes of 0.5.0 count neither arrivals nor percentiles. */
export function rushRecords(url: URL, hasOldNodes: boolean): object {
  const query = parseQuery(url.searchParams, { default: 100, max: 100 });
  const { start, stepMs, steps } = gridOf(query, Date.now());
  const times = Array.from({ length: steps }, (_, at) => start + at * stepMs);
  const column = (valueAt: (time: number) => number, from = CREATED, to = Infinity): (number | null)[] =>
    times.map((time) => (time + stepMs > from && time <= to ? valueAt(time) : null));
  const traffic = (name: string, arrivals: (time: number) => number) => {
    const failures = (time: number): number => Math.max(0, arrivals(time) - (time < SCALED ? 20 : 40));
    const added = { arrivalsPerSecond: column(arrivals), p95Ms: column((time) => (failures(time) > 0 ? 9500 : 120)) };
    return { name, requestsPerSecond: column(arrivals), errorsPerSecond: column(failures), ...(!hasOldNodes && added) };
  };
  const pods = PODS.filter(({ service }) => query.labelSelector?.[0]?.includes(`${NAME_LABEL}=${service}`));
  const series =
    url.pathname === TRAFFIC_PATH
      ? [traffic("backend", (time) => (time < RUSH ? 7 : 70)), traffic("frontend", () => 3)]
      : pods.map(({ service, from, to }, n) => ({
          name: `${service}-${n}`,
          cpuMillicores: column((time) => (time < RUSH ? 20 : 90), from, to),
          memoryBytes: column(() => 64 * 2 ** 20, from, to),
        }));
  return { start, stepMs, series, problems: [] };
}
