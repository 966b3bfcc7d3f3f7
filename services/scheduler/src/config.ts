import { componentFlags } from "@trireme/controller";

export const schedulerFlags = componentFlags;
