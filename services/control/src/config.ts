import { apiserverFlags } from "@trireme/apiserver";
import { type ConfigOf, flag } from "@trireme/config";

/** Defines a metrics port flag. The defaults match the corresponding Kubernetes components and Prometheus exporters. */
function port(of: string, standard: number): ReturnType<typeof flag.int> {
  return flag.int({ help: `Metrics port of ${of}; 0 disables it.`, default: standard, min: 0, max: 65_535 });
}

/** Control plane flags: the apiserver flags, plus flags for the workers and metrics endpoints. */
export const controlFlags = {
  ...apiserverFlags,
  workerDir: flag.string({
    help: "Directory of the bundles scheduler.mjs and controllers.mjs. Default: run from source.",
    optional: true,
  }),
  hostDir: flag.string({
    help: "Data directory of the server. If set, its supervisor opens the firewalls and runs the backup jobs.",
    optional: true,
  }),
  schedulerMetricsPort: port("the scheduler", 10_259),
  controllersMetricsPort: port("the controllers", 10_257),
  stateMetricsPort: port("the state of objects (kube_*)", 8443),
  storeMetricsPort: port("the local store", 2382),
  natsMetricsPort: port("the local NATS server", 7777),
  storeMonitorPort: flag.int({ help: "Port of the store's own metrics endpoint.", default: 2381, min: 1, max: 65_535 }),
  natsMonitorHost: flag.string({ help: "Address of NATS' monitoring endpoint.", default: "127.0.0.1" }),
  natsMonitorPort: flag.int({
    help: "Port of NATS' monitoring endpoint, on loopback.",
    default: 8222,
    min: 1,
    max: 65_535,
  }),
};

export type ControlConfig = ConfigOf<typeof controlFlags>;
