import { CLUSTER_ERRORS } from "./cluster-errors.ts";
import type { Entry } from "./entry.ts";
import { INPUT_ERRORS } from "./input-errors.ts";
import { MACHINE_ERRORS } from "./machine-errors.ts";

const ENTRIES = { ...INPUT_ERRORS, ...MACHINE_ERRORS, ...CLUSTER_ERRORS };

/** Users search for ids and scripts match them, so an id is never renamed. */
export type ErrorId = keyof typeof ENTRIES;

export const CATALOGUE: Readonly<Record<ErrorId, Entry>> = ENTRIES;
