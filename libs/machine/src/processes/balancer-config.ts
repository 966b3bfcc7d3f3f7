/** The configuration file of a local cluster's load balancer. */
export interface BalancerConfig {
  readonly servers: readonly { readonly name: string; readonly address: string }[];
  readonly httpsPort: number;
  readonly grpcPort: number;
  /** Ports on which each server exposes the API. */
  readonly serverHttpsPort: number;
  readonly serverGrpcPort: number;
  readonly caFile: string;
  readonly certFile: string;
  readonly keyFile: string;
  /** File that stores the current server list. */
  readonly serversFile: string;
  /** File that maps each NodePort to its local port. */
  readonly nodePortsFile: string;
}
