import { join } from "node:path";
import { pathToFileURL } from "node:url";
import { BACKUP_GATEWAY_PORT } from "@trireme/api";
import {
  type ApiserverDeps,
  type ConnectedApiserver,
  type MetricsEndpoint,
  connectApiserver,
} from "@trireme/apiserver";
import { sleep, systemClock } from "@trireme/base";
import { isCpuStarved } from "@trireme/machine";
import { deliver } from "@trireme/notify";
import type { Logger } from "@trireme/telemetry";
import { DNS_HOOK_FILE } from "@trireme/contracts";
import { runBackupJob, startBackupJob } from "./backup-job/client.ts";
import type { ControlConfig } from "./config.ts";
import { syncMachineList } from "./machine-list.ts";
import { natsPage, readVarz } from "./nats-page.ts";
import { OutageReporter } from "./outage.ts";
import { startStateBackups } from "./state-backups.ts";
import { storePage } from "./store-page.ts";
import { SupervisedWorker, type WorkerSpec } from "./worker.ts";

/** Programs that run in worker threads. */
const WORKERS = ["scheduler", "controllers"];

/** How long to wait for the local apiserver before starting the workers. It normally starts in a second or two. */
const WORKERS_WAIT_MS = 3_000;

/**
 * Start delay of a worker whose Lease another server holds. A standby is not urgent, and would compete with the clients
 * that connect to the new apiserver.
 */
const STANDBY_DELAY_MS = 2_000;

/** The control plane of one server. */
export interface Control extends Pick<ConnectedApiserver, "holderOf"> {
  start(): Promise<void>;
  stop(): Promise<void>;
}

/** Creates the control plane of a server: the apiserver and its workers. */
export async function createControl(
  config: ControlConfig,
  log: Logger,
  more: Partial<Pick<ApiserverDeps, "sockets" | "store">> = {},
): Promise<Control> {
  const workers = WORKERS.map((name) => new SupervisedWorker(workerSpec(name, config), systemClock, log));
  const [scheduler, controllers] = workers;
  const metricsEndpoints: readonly MetricsEndpoint[] = [
    { name: "scheduler", port: config.schedulerMetricsPort, ...pagesOf(scheduler!) },
    { name: "controllers", port: config.controllersMetricsPort, ...pagesOf(controllers!) },
    { name: "state", port: config.stateMetricsPort, page: () => controllers!.metrics("state") },
    { name: "store", port: config.storeMetricsPort, page: storePage(config) },
    { name: "nats", port: config.natsMetricsPort, page: natsPage(config.natsMonitorHost, config.natsMonitorPort) },
  ];
  const { hostDir } = config;
  const apiserver = await connectApiserver(config, log.child({ part: "apiserver" }), {
    ...more,
    metricsEndpoints,
    isNatsUp: async () =>
      config.natsUrls.length === 0 || (await readVarz(config.natsMonitorHost, config.natsMonitorPort)) !== undefined,
    ...(hostDir !== undefined && {
      hasMonitors: true,
      startGateway: () =>
        startBackupJob(hostDir, { type: "serve", address: config.address, port: BACKUP_GATEWAY_PORT }),
      pruneOffSite: (prune, _, signal) => runBackupJob(hostDir, { type: "prune", ...prune }, signal),
    }),
  });
  const stopMachineList = hostDir === undefined ? undefined : syncMachineList(apiserver, hostDir, systemClock, log);
  const stopBackups = startStateBackups(config, apiserver, log);
  const file = hostDir && join(hostDir, "majority-lost.json");
  const outages = new OutageReporter({
    apiserver,
    isCpuStarved,
    file,
    cluster: config.clusterName,
    deliver,
    clock: systemClock,
    log,
  });
  outages.start();
  return {
    holderOf: apiserver.holderOf,
    async start() {
      // Start the apiserver first: the workers need it, and threads that start concurrently slow each other down. If it
      // is slow to start, launch the workers anyway, since they can use another server.
      const started = apiserver.start();
      await Promise.race([started, sleep(WORKERS_WAIT_MS)]);
      for (const [i, worker] of workers.entries()) {
        const holder = apiserver.holderOf(WORKERS[i]!);
        worker.startAfter(holder === "" || holder === config.name ? 0 : STANDBY_DELAY_MS);
      }
      await started;
    },
    async stop() {
      stopMachineList?.();
      stopBackups();
      outages.stop();
      // Stop the workers first: they release their Leases through an apiserver, preferably the local one.
      await Promise.all(workers.map((worker) => worker.stop()));
      await apiserver.stop();
    },
  };
}

function pagesOf(worker: SupervisedWorker): Pick<MetricsEndpoint, "page" | "actors"> {
  return { page: () => worker.metrics(), actors: () => worker.metrics("actors") };
}

/** Returns the program and flags of a worker. */
export function workerSpec(name: string, config: ControlConfig): WorkerSpec {
  const program =
    config.workerDir === undefined
      ? new URL(`../../${name}/src/main.ts`, import.meta.url).href
      : pathToFileURL(join(config.workerDir, `${name}.mjs`)).href;
  const argv = [
    `--name=${config.name}`,
    `--pki-dir=${config.pkiDir}`,
    `--api-servers=${config.apiServers.join(",")}`,
    ...(config.natsUrls.length === 0 ? [] : [`--nats-urls=${config.natsUrls.join(",")}`]),
    ...(config.serversFile === undefined ? [] : [`--servers-file=${config.serversFile}`]),
    ...(name === "controllers" ? [`--service-cidr=${config.serviceCidr}`, `--cluster-name=${config.clusterName}`] : []),
    ...(name === "controllers" && config.historyDir !== undefined
      ? [`--retention-file=${config.historyDir}/controllers-clock.json`]
      : []),
    ...(name === "controllers" && config.hostDir !== undefined
      ? [`--dns-hook=${config.hostDir}/${DNS_HOOK_FILE}`]
      : []),
  ];
  return { name, program, argv };
}
