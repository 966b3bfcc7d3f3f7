import { flag } from "@trireme/config";
import { componentFlags } from "@trireme/controller";

export const controllersFlags = {
  ...componentFlags,
  clusterName: flag.string({ help: "Name of the cluster, for notifications.", default: "local" }),
  retentionFile: flag.string({ help: "File that keeps the progress of retention periods.", optional: true }),
  dnsHook: flag.string({ help: "Program that publishes the records of DNS-01 challenges.", optional: true }),
  serviceCidr: flag.string({
    help: "Address range of Services. The cluster DNS uses its tenth address.",
    default: "10.96.0.0/16",
  }),
  defaultTolerationSeconds: flag.int({
    help: "How long pods without a toleration of their own stay on a node that is not ready or unreachable.",
    default: 5,
  }),
};
