/** Worker thread that plans the releases of compose files, started by `plan.ts`. */
import { type MessagePort, parentPort } from "node:worker_threads";
import { type PlanJob, planJob } from "./planner.ts";
import { connectReads, settle } from "./reads.ts";

parentPort!.on("message", ({ port, ...job }: PlanJob & { port: MessagePort }) => {
  void settle(planJob(connectReads(port), job)).then((settled) => parentPort!.postMessage(settled));
});
