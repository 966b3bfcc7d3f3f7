import { parseConfigOrExit } from "@trireme/config";
import { openComponentClients, runComponent } from "@trireme/controller";
import { LiveIdentity } from "@trireme/pki";
import { createLogger, registerPage, serveProfiles } from "@trireme/telemetry";
import { createControllersApp } from "./app.ts";
import { controllersFlags } from "./config.ts";

const config = parseConfigOrExit("trireme-controllers", controllersFlags);
const log = createLogger("controllers", { keys: { host: config.name } });
const clients = openComponentClients("controllers", config, log);
const { clusterName, serviceCidr, defaultTolerationSeconds, retentionFile, dnsHook } = config;
const settings = { clusterName, serviceCidr, defaultTolerationSeconds, retentionFile, dnsHook, hasMonitors: true };
const rootCa = new LiveIdentity({ dir: config.pkiDir, name: "controllers" }, (err) => {
  log.error("failed to reload the CA certificate, keeping the previous one", { err });
});
const app = createControllersApp({ ...clients, ...settings, rootCa });

registerPage("state", app.state);
runComponent(app, clients);
serveProfiles("controllers", clients.log);
