/**
 * Logs and metrics. DESIGN.md lists the ports and paths of all metrics endpoints.
 *
 * Callers must:
 * - create one logger and one registry per component in main and pass them down; libraries take both as options and
 *   default to {@link silentLogger} and {@link noopMetric};
 * - log constant lower-case messages, with variables in keys and errors in the key `err`;
 * - name metrics `tri_<component>_<noun>_<unit|total>`, or as Kubernetes and etcd do, in seconds and bytes, with labels
 *   whose values come from bounded sets.
 */
export { Exposition, type Family, type SampleLabels } from "./exposition.ts";
export { MetricsServer, type MetricsAuthorizer, type PathHandler } from "./metrics-server.ts";
export { type Page, registerPage, registryPage } from "./pages.ts";
export { collectProfiles, serveProfiles } from "./profiling.ts";
export { type LogKeys, type Logger, createLogger, silentLogger } from "./log.ts";
export {
  type Counter,
  type CounterFamily,
  type Gauge,
  type Histogram,
  type HistogramFamily,
  type Registry,
  createRegistry,
  noopMetric,
} from "./registry.ts";
