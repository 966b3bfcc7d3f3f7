/** The configuration file of a local cluster's load balancer. */
export interface BalancerConfig {
  readonly servers: readonly { readonly name: string; readonly address: string }[];
  readonly httpsPort: number;
  readonly grpcPort: number;
  /** The API's ports on each server. */
  readonly serverHttpsPort: number;
  readonly serverGrpcPort: number;
  readonly caFile: string;
  readonly certFile: string;
  readonly keyFile: string;
  /** File for the current list of servers. */
  readonly serversFile: string;
  /** File that maps each NodePort to its local port. */
  readonly nodePortsFile: string;
}
