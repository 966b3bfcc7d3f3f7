import { parseConfigOrExit } from "@trireme/config";
import { openComponentClients, runComponent } from "@trireme/controller";
import { createLogger, serveProfiles } from "@trireme/telemetry";
import { createSchedulerApp } from "./app.ts";
import { schedulerFlags } from "./config.ts";

const config = parseConfigOrExit("trireme-scheduler", schedulerFlags);
const log = createLogger("scheduler", { keys: { host: config.name } });
const clients = openComponentClients("scheduler", config, log);
const app = createSchedulerApp(clients);

runComponent(app, clients);
serveProfiles("scheduler", clients.log);
