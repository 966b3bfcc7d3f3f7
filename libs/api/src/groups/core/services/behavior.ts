import { behavior } from "../../../behavior/behavior.ts";
import { ENDPOINTS, SERVICES } from "../resources.ts";
import { endpointsPrinter, servicePrinter } from "./columns.ts";
import { defaultEndpoints, defaultService } from "./defaults.ts";
import { validateEndpoints, validateService, validateServiceUpdate } from "./validation.ts";
import { serviceWarnings } from "./warnings.ts";

export const CORE_SERVICE_BEHAVIORS = [
  behavior(SERVICES, {
    defaults: defaultService,
    validate: validateService,
    validateUpdate: validateServiceUpdate,
    warnings: serviceWarnings,
    printer: servicePrinter,
  }),
  behavior(ENDPOINTS, {
    defaults: defaultEndpoints,
    validate: validateEndpoints,
    warnings: () => ["v1 Endpoints is deprecated in v1.33+; use discovery.k8s.io/v1 EndpointSlice"],
    printer: endpointsPrinter,
  }),
];
