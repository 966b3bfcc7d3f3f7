import { HEALTH_STATES, type HealthReport } from "@trireme/api";
import type { Exposition } from "@trireme/telemetry";
import { perObject } from "./series.ts";

/** Writes the HealthReports. Texts are no labels, since they change while an alert lasts. */
export function healthSeries(out: Exposition, reports: readonly HealthReport[]): void {
  perObject(out, reports, "tri_application_health", "Whether an application is in a state.", (report, add) => {
    for (const { name: application, state: current } of report.applications ?? [])
      for (const state of HEALTH_STATES)
        add({ namespace: report.metadata.name, application, state }, Number(state === current));
  });
  perObject(out, reports, "tri_alert", "A problem that needs a person. Always 1.", (report, add) => {
    for (const { id, type, severity, cause = "" } of report.alerts ?? [])
      add({ namespace: report.metadata.name, id, type, severity: severity.toLowerCase(), cause }, 1);
  });
}
