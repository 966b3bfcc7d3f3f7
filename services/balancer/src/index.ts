/**
 * The load balancer of a local cluster: forwards the API's ports and NodePorts of 127.0.0.1 to its servers and nodes.
 *
 * Run `src/main.ts` with a configuration file (`BalancerConfig` in @trireme/machine).
 */
export { Balancer } from "./app.ts";
