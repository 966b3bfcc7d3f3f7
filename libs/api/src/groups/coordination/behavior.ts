import { behavior } from "../../behavior/behavior.ts";
import { AGE, NAME, printer, text } from "../../behavior/column.ts";
import type { Problems } from "../../values/field-error.ts";
import { LEASES } from "./resources.ts";
import type { Lease } from "./schema.ts";

function validateLease({ spec }: Lease, problems: Problems): void {
  const { leaseDurationSeconds: duration, leaseTransitions: transitions } = spec ?? {};
  if (duration !== undefined && duration <= 0) {
    problems.invalid("spec.leaseDurationSeconds", duration, "must be greater than 0");
  }
  if (transitions !== undefined && transitions < 0) {
    problems.invalid("spec.leaseTransitions", transitions, "must be greater than or equal to 0");
  }
}

const leasePrinter = printer<Lease>([
  NAME,
  text("Holder", "Identity of the holder.", ({ spec }: Lease) => spec?.holderIdentity ?? ""),
  AGE,
]);

export const COORDINATION_BEHAVIORS = [behavior(LEASES, { validate: validateLease, printer: leasePrinter })];
