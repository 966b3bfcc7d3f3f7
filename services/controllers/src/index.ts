/**
 * The controllers service: reconciles workloads, EndpointSlices, nodes, volumes, owners and namespaces.
 *
 * Run `src/main.ts` as a process or in a worker thread. Tests call {@link createControllersApp} with their own clients, and
 * must `stop` it.
 */
export { type ControllersApp, type ControllersOptions, createControllersApp } from "./app.ts";
export { controllersFlags } from "./config.ts";
