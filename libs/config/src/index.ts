/**
 * Parses and validates a service's settings from flags, environment variables and defaults.
 *
 * Callers must:
 * - declare the flags and `type Config = ConfigOf<typeof flags>` in one `config.ts` per service;
 * - put units in names (`heartbeatMs`, `maxInflightBytes`);
 * - call {@link parseConfigOrExit} in `main.ts` only, and pass the frozen result to everything else.
 *
 * ```ts
 * export const storeFlags = {
 *   name: flag.string({ help: "Name of this server, unique in the cluster." }),
 *   storeEndpoints: flag.hostPorts({ help: "Client addresses of the store, local server first." }),
 *   initialCluster: flag.map({ help: "All members as NAME=HOST:PORT." }),
 *   heartbeatMs: flag.int({ help: "Interval between leader heartbeats.", default: 100, min: 1, max: 10_000 }),
 *   traceFile: flag.string({ help: "File that traces are written to.", optional: true }), // string | undefined
 *   pretty: flag.boolean({ help: "Write human-readable logs.", default: false }),         // --pretty, --no-pretty
 * };
 * const config = parseConfig(storeFlags, process.argv.slice(2), process.env);             // config.heartbeatMs: number
 * ```
 */
export { flag } from "./flags.ts";
export { type ConfigOf, helpText, parseConfig, parseConfigOrExit } from "./parse.ts";
