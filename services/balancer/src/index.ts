/**
 * The load balancer of a local cluster: listens on 127.0.0.1 and forwards API ports to servers and NodePorts to nodes.
 *
 * Run `src/main.ts` with a configuration file (`BalancerConfig` in @trireme/machine).
 */
export { Balancer } from "./app.ts";
