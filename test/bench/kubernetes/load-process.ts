// The load on one cluster. Each message starts a turn, and the reply has its readings, or null after the last turn.
import { apiLoad } from "./api-load.ts";
import type { Job, Load } from "./load.ts";
import { deadNodeLoad, podLoad } from "./pod-load.ts";

const LOADS = { api: apiLoad, pods: podLoad, "dead-node": deadNodeLoad };

let load: Load | undefined;
process.on("message", (job: Job) => {
  load ??= LOADS[job.load](job);
  void load.next().then(({ value }) => process.send!(value ?? null));
});
process.on("disconnect", () => process.exit());
