/**
 * The control plane of one server. The apiserver runs on the main thread, the scheduler and controllers in worker
 * threads. Callers must `start` and `stop` the instance returned by {@link createControl}.
 */
export { type Control, createControl, workerSpec } from "./app.ts";
export { type ControlConfig, controlFlags } from "./config.ts";
export { SupervisedWorker, type WorkerSpec } from "./worker.ts";
