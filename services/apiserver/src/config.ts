import { type ConfigOf, flag } from "@trireme/config";

/** Command-line flags for the apiserver. The `control` service extends them. */
export const apiserverFlags = {
  name: flag.string({ help: "Name of this server, unique in the cluster." }),
  address: flag.string({ help: "Address to listen on, which is also advertised to other machines." }),
  pkiDir: flag.string({ help: "Directory of certificates and keys." }),
  storeEndpoints: flag.hostPorts({ help: "Client addresses of the store, this server first." }),
  apiServers: flag.hostPorts({
    help: "REST addresses of all servers: the endpoints of Service kubernetes.",
  }),
  natsUrls: flag.hostPorts({
    help: "Addresses of NATS, this server first. Without any, no events are published.",
    default: [],
  }),
  serversFile: flag.string({
    help: "File with the newest server list. Takes precedence over the flags.",
    optional: true,
  }),
  auditDir: flag.string({ help: "Directory of the audit log. Without it, none is written.", optional: true }),
  historyDir: flag.string({ help: "Directory of the history. Without it, none is kept.", optional: true }),
  serviceCidr: flag.string({ help: "IP range of Services.", default: "10.96.0.0/16" }),
  podCidr: flag.string({ help: "IP range of pods. Each node gets a block of it.", default: "10.244.0.0/14" }),
  nodePortRange: flag.string({
    help: "Port range of NodePort Services.",
    default: "30000-32767",
    pattern: /^[0-9]{1,5}-[0-9]{1,5}$/,
    patternHelp: "a range of ports such as 30000-32767",
  }),
  clusterName: flag.string({ help: "Name of the cluster.", default: "local" }),
  restPort: flag.int({ help: "Port of the Kubernetes REST API.", default: 6443, min: 1, max: 65_535 }),
  grpcPort: flag.int({ help: "Port of the gRPC API.", default: 6444, min: 1, max: 65_535 }),
  metricsPort: flag.int({ help: "Port of metrics and health.", default: 6445, min: 1, max: 65_535 }),
};

export type ApiserverConfig = ConfigOf<typeof apiserverFlags>;
