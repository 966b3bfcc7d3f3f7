/**
 * The scheduler service: binds pods to nodes with @trireme/scheduling.
 *
 * Run `src/main.ts` as a process or in a worker thread. Tests call {@link createSchedulerApp} with their own clients,
 * and must `stop` it.
 */
export { type SchedulerApp, type SchedulerAppOptions, createSchedulerApp } from "./app.ts";
export { schedulerFlags } from "./config.ts";
