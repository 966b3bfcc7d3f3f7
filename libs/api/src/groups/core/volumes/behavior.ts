import { behavior } from "../../../behavior/behavior.ts";
import { PERSISTENTVOLUMECLAIMS, PERSISTENTVOLUMES } from "../resources.ts";
import { persistentVolumeClaimPrinter, persistentVolumePrinter } from "./columns.ts";
import { defaultPersistentVolume, defaultPersistentVolumeClaim } from "./defaults.ts";
import {
  validatePersistentVolume,
  validatePersistentVolumeClaim,
  validatePersistentVolumeClaimUpdate,
  validatePersistentVolumeUpdate,
} from "./validation.ts";
import { claimWarnings, volumeWarnings } from "./warnings.ts";

export const CORE_VOLUME_BEHAVIORS = [
  behavior(PERSISTENTVOLUMES, {
    defaults: defaultPersistentVolume,
    validate: validatePersistentVolume,
    validateUpdate: validatePersistentVolumeUpdate,
    warnings: volumeWarnings,
    printer: persistentVolumePrinter,
  }),
  behavior(PERSISTENTVOLUMECLAIMS, {
    defaults: defaultPersistentVolumeClaim,
    validate: validatePersistentVolumeClaim,
    validateUpdate: validatePersistentVolumeClaimUpdate,
    warnings: claimWarnings,
    printer: persistentVolumeClaimPrinter,
  }),
];
