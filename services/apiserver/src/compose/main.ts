/** Child process that plans releases, started by `plan.ts`. */
import { sentName } from "@trireme/compose";
import { serveJobs } from "../yaml/serve-jobs.ts";
import { type Job, planJob } from "./planner.ts";
import { connectReads, settle } from "./reads.ts";

serveJobs(async (job: Job, ask) =>
  "nameOf" in job ? { value: sentName(job.nameOf) } : settle(planJob(connectReads(ask), job)),
);
