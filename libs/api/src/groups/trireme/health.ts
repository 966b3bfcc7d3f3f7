/** The verdict on health. `kubectl explain healthreport` describes the fields. */
import { type Infer, int32, int64, list, packageOf, ref, str, time } from "../../schema/message.ts";
import { ObjectMeta } from "../../schema/meta.ts";

const trireme = packageOf("dev.trireme.v1", "trireme.dev", "v1");

/** From the least to the most urgent. */
export const HEALTH_STATES = ["Stopped", "Healthy", "Starting", "Unknown", "Slow", "Degraded", "Down"] as const;
export type HealthState = (typeof HEALTH_STATES)[number];

export const ServiceHealth = trireme("ServiceHealth", {
  name: str(1).neverOmitted().always(),
  kind: str(2).neverOmitted().always(),
  state: str(3)
    .oneOf(...HEALTH_STATES)
    .neverOmitted()
    .always(),
  ready: int32(4).neverOmitted().always(),
  desired: int32(5).neverOmitted().always(),
});
export interface ServiceHealth extends Infer<typeof ServiceHealth> {}

export const ApplicationHealth = trireme("ApplicationHealth", {
  name: str(1).neverOmitted().always(),
  state: str(2)
    .oneOf(...HEALTH_STATES)
    .neverOmitted()
    .always(),
  since: time(3).always(),
  reason: str(4),
  services: list(5, ServiceHealth),
  fix: str(6),
  symptom: str(7),
});
export interface ApplicationHealth extends Infer<typeof ApplicationHealth> {}

export const Alert = trireme("Alert", {
  id: str(1).neverOmitted().always(),
  type: str(2).neverOmitted().always(),
  severity: str(3).oneOf("Warning", "Critical").neverOmitted().always(),
  since: time(4).always(),
  summary: str(5).neverOmitted().always(),
  reason: str(6),
  fix: str(7),
  cause: str(8),
});
export interface Alert extends Infer<typeof Alert> {}

export const TrafficBaseline = trireme("TrafficBaseline", {
  service: str(1).neverOmitted().always(),
  requests: int64(2).safe().neverOmitted().always(),
  errors: int64(3).safe().neverOmitted().always(),
});
export interface TrafficBaseline extends Infer<typeof TrafficBaseline> {}

export const Probation = trireme("Probation", {
  release: str(1),
  baselines: list(2, TrafficBaseline),
  failedService: str(3),
  alert: ref(4, Alert),
});
export interface Probation extends Infer<typeof Probation> {}

export const HostCertificate = trireme("HostCertificate", {
  host: str(1).neverOmitted().always(),
  state: str(2).oneOf("Valid", "Pending", "Expiring", "Expired", "Invalid", "None").neverOmitted().always(),
  message: str(3).neverOmitted().always(),
});
export interface HostCertificate extends Infer<typeof HostCertificate> {}

export const Safeguard = trireme("Safeguard", {
  id: str(1).neverOmitted().always(),
  type: str(2).neverOmitted().always(),
  subject: str(3).neverOmitted().always(),
  state: str(4).oneOf("Active", "Expiring", "Lapsed", "Off").neverOmitted().always(),
  since: time(5).always(),
  lastSuccessTime: time(6),
  expiryTime: time(7),
  warning: str(8),
  fix: str(9),
});
export interface Safeguard extends Infer<typeof Safeguard> {}

export const HealthReport = trireme.kind("HealthReport", {
  metadata: ref(1, ObjectMeta).always(),
  applications: list(2, ApplicationHealth),
  alerts: list(3, Alert),
  probation: ref(8, Probation),
  certificates: list(9, HostCertificate),
  safeguards: list(12, Safeguard),
});
export interface HealthReport extends Infer<typeof HealthReport> {}
