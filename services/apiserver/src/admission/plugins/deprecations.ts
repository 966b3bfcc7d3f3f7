import { warningsFor } from "@trireme/api-machinery";
import type { AdmissionPlugin } from "../plugin.ts";

/** Returns Kubernetes' warnings about deprecated fields and likely mistakes. */
export const deprecations: AdmissionPlugin = {
  name: "Deprecations",
  appliesTo: ({ subresource }) => subresource === undefined,
  validate: ({ resource, object, old }) => warningsFor(resource, object, old),
};
