import { behavior } from "../../../behavior/behavior.ts";
import { PODS } from "../resources.ts";
import { podPrinter } from "./columns.ts";
import { defaultPod } from "./defaults.ts";
import { validatePod, validatePodCreate, validatePodUpdate } from "./validation/pod.ts";
import { validatePodResize } from "./validation/resize.ts";
import { nameWarnings, podWarnings } from "./warnings.ts";

export const CORE_POD_BEHAVIORS = [
  behavior(PODS, {
    defaults: defaultPod,
    validate: validatePod,
    validateCreate: validatePodCreate,
    validateUpdate: validatePodUpdate,
    validateResize: validatePodResize,
    warnings: (pod, old) => (old ? [] : [...nameWarnings(pod, "the Pod's hostname"), ...podWarnings(pod, "")]),
    printer: podPrinter,
  }),
];
