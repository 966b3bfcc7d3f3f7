import { flag } from "@trireme/config";
import type { ConfigOf } from "@trireme/config";

export const dnsFlags = {
  name: flag.string({ help: "Name of the node." }),
  address: flag.string({ help: "Address to listen on." }),
  hostDir: flag.string({ help: "Data directory of the machine, whose files list the permitted clients." }),
  pkiDir: flag.string({ help: "Directory of ca.crt, dns.crt, dns.key and nats-creds/dns.json." }),
  apiServers: flag.hostPorts({ help: "Addresses of all apiservers." }),
  natsUrls: flag.hostPorts({ help: "Addresses of all NATS servers.", default: [] }),
  serversFile: flag.string({ help: "File with the current list of servers. Overrides the flags.", optional: true }),
  clusterDnsDomain: flag.string({ help: "DNS domain of the cluster.", default: "cluster.local" }),
  port: flag.int({ help: "DNS port, UDP and TCP.", default: 53, min: 1, max: 65_535 }),
  metricsPort: flag.int({ help: "Port of /healthz and /metrics.", default: 9153, min: 1, max: 65_535 }),
} as const;

export type DnsConfig = ConfigOf<typeof dnsFlags>;
