import { parse, stringify } from "yaml";
import { type Discovered, type Discovery, targetsOf } from "./targets.ts";

/** Credentials and addresses for a Prometheus server outside the cluster. */
export interface OutsideOptions {
  /** URL of the API, `https://host:port`. */
  readonly apiServer: string;
  /** Path to the PEM-encoded cluster CA certificate. */
  readonly caFile: string;
  /** Path to the PEM-encoded node CA certificate. */
  readonly nodeCaFile: string;
  /** Path to a token file for the monitoring/prometheus ServiceAccount. */
  readonly tokenFile: string;
  /** Path of a client certificate and its key, without `.crt` and `.key`. It replaces the token. */
  readonly identity?: string | undefined;
  /** An HTTP proxy to the hosts. It does not reach pods, so their job is left out. */
  readonly proxyUrl?: string | undefined;
  /** If set, targets are written as `static_configs` instead of using service discovery. */
  readonly found?: Discovered;
}

interface ScrapeConfig {
  readonly kubernetes_sd_configs?: readonly Discovery[];
  readonly authorization?: object;
  readonly tls_config?: { readonly ca_file?: string };
}

/** File name by which the in-cluster Prometheus configuration refers to the node CA. */
const NODE_CA = "node-ca.crt";

/**
 * Converts the configuration in deploy/prometheus for a Prometheus server outside the cluster. Jobs and labels stay the
 * same; the API's address and credentials are added.
 */
export function outsideConfig(inside: string, options: OutsideOptions): string {
  const config = parse(inside) as { readonly scrape_configs: readonly ScrapeConfig[] };
  const { found, identity, proxyUrl } = options;
  const authorization = identity === undefined ? { credentials_file: options.tokenFile } : undefined;
  const client = identity === undefined ? {} : { cert_file: `${identity}.crt`, key_file: `${identity}.key` };
  const tls = { ca_file: options.caFile, ...client };
  const nodes = { ca_file: options.nodeCaFile, ...client };
  const jobs = config.scrape_configs.filter((job) => !proxyUrl || job.kubernetes_sd_configs?.[0]?.role !== "pod");
  const scrapeConfigs = jobs.map(({ kubernetes_sd_configs: discoveries = [], ...job }) => ({
    ...job,
    proxy_url: proxyUrl,
    ...(job.authorization === undefined ? {} : { authorization }),
    ...(job.tls_config === undefined ? {} : { tls_config: job.tls_config.ca_file === NODE_CA ? nodes : tls }),
    ...(found === undefined
      ? {
          kubernetes_sd_configs: discoveries.map((one) => ({
            ...one,
            api_server: options.apiServer,
            authorization,
            tls_config: tls,
          })),
        }
      : { static_configs: discoveries.flatMap((one) => targetsOf(one, found)) }),
  }));
  return stringify({ ...config, scrape_configs: scrapeConfigs }, { aliasDuplicateObjects: false, lineWidth: 0 });
}
