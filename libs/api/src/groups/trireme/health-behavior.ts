import { behavior } from "../../behavior/behavior.ts";
import { AGE, NAME, count, orNone, printer, text } from "../../behavior/column.ts";
import type { Problems } from "../../values/field-error.ts";
import { HEALTH_STATES, type HealthReport } from "./health.ts";
import { HEALTHREPORTS } from "./resources.ts";

function validateReport({ metadata: { name, namespace } }: HealthReport, problems: Problems): void {
  if (namespace && name !== namespace) {
    problems.invalid("metadata.name", name, `must be the name of its namespace, "${namespace}"`);
  }
}

const reportPrinter = printer<HealthReport>([
  NAME,
  text("State", "State of the most urgent application.", ({ applications = [] }: HealthReport) =>
    orNone(HEALTH_STATES.findLast((state) => applications.some((one) => one.state === state))),
  ),
  count("Applications", "Number of applications.", ({ applications = [] }: HealthReport) => applications.length),
  count("Alerts", "Number of alerts.", ({ alerts = [] }: HealthReport) => alerts.length),
  text("Problem", "The first alert.", ({ alerts: [first] = [] }: HealthReport) =>
    orNone([first?.summary, first?.reason].filter(Boolean).join(": ")),
  ),
  AGE,
]);

export const HEALTH_BEHAVIOR = behavior(HEALTHREPORTS, { validate: validateReport, printer: reportPrinter });
