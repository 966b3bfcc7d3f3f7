/** Child process that plans the releases of compose files, started by `plan.ts`. */
import { serveJobs } from "../yaml/serve-jobs.ts";
import { type PlanJob, planJob } from "./planner.ts";
import { connectReads, settle } from "./reads.ts";

serveJobs((job: PlanJob, ask) => settle(planJob(connectReads(ask), job)));
