import { type Strategy, fieldAt, fieldsAt } from "./strategy.ts";

/** Field selectors for `involvedObject`, which events.k8s.io calls `regarding`. */
const INVOLVED_OBJECT = ["involvedObject", "regarding"].flatMap((name) =>
  ["kind", "namespace", "name", "uid", "apiVersion", "resourceVersion", "fieldPath"].map(
    (key) => [`${name}.${key}`, fieldAt(`involvedObject.${key}`)] as const,
  ),
);

const reporter = fieldAt("reportingComponent", fieldAt("source.component"));

export const events: Strategy = {
  createsOnUpdate: true,
  isWrittenOften: true,
  fields: {
    ...Object.fromEntries(INVOLVED_OBJECT),
    ...fieldsAt("reason", "type"),
    reportingComponent: reporter,
    reportingController: reporter,
    source: fieldAt("source.component", fieldAt("reportingComponent")),
  },
};
