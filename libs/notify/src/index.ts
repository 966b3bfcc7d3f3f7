/** Turns alerts into messages, and delivers them by mail and HTTP. */
export { type Restriction, classify } from "./addresses.ts";
export { type Deliver, deliver } from "./deliver.ts";
export type { Letter } from "./letter.ts";
export { Notifier, type NotifierParts } from "./notifier.ts";
export { RateLimit } from "./rate-limit.ts";
