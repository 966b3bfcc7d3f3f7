import { humanDuration } from "../../values/age.ts";
import type { NotificationChannel } from "./notification.ts";

/** Returns "Ready", "Pending", "Muted for 2h", or "Failing: " and the reason. */
export function channelState({ spec, status }: NotificationChannel, now: number): string {
  const mutedMs = Date.parse(spec.mutedUntil ?? "") - now;
  if (status?.error) return `Failing: ${status.error}`;
  if (mutedMs > 0) return `Muted for ${humanDuration(mutedMs)}`;
  return status?.destination ? "Ready" : "Pending";
}
