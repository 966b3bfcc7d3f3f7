/** The operations on volumes and lost machines that the command line and the web interface share. Runs in browsers. */
export * from "./backup.ts";
export { requestName } from "./follow.ts";
export * from "./machines.ts";
export type { Api, Print, Problem, Progress } from "./port.ts";
export * from "./recovery-plan.ts";
export * from "./recovery.ts";
export * from "./replace.ts";
export * from "./restore-plan.ts";
export * from "./restore.ts";
