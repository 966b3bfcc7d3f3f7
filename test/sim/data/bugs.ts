import type { Bug } from "../bugs.ts";
export const BUGS: readonly Bug<string>[] = [];
