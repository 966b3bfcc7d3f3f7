import { type Resource, define } from "../../schema/resource.ts";
import { CronJob, Job } from "./schema.ts";

export const JOBS = define<Job>(Job, "jobs", { categories: ["all"], status: true });
export const CRONJOBS = define<CronJob>(CronJob, "cronjobs", {
  shortNames: ["cj"],
  categories: ["all"],
  status: true,
});

export const BATCH_RESOURCES: readonly Resource[] = [JOBS, CRONJOBS];
