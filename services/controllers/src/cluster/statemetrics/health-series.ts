import { HEALTH_STATES, type HealthReport } from "@trireme/api";
import type { Exposition } from "@trireme/telemetry";
import { perObject, secondsOf } from "./series.ts";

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
  const safeguards = reports.flatMap(({ metadata: { name: namespace }, safeguards: own = [] }) =>
    own.map((one) => ({ ...one, labels: { namespace, id: one.id, type: one.type } })),
  );
  perObject(out, safeguards, "tri_safeguard_state", "The state of a safeguard. Always 1.", ({ labels, state }, add) =>
    add({ ...labels, state }, 1),
  );
  const success = "tri_safeguard_last_success_timestamp_seconds";
  perObject(out, safeguards, success, "When a safeguard last succeeded.", (one, add) =>
    add(one.labels, secondsOf(one.lastSuccessTime)),
  );
  perObject(out, safeguards, "tri_safeguard_expiry_timestamp_seconds", "When a safeguard expires.", (one, add) =>
    add(one.labels, secondsOf(one.expiryTime)),
  );
}
