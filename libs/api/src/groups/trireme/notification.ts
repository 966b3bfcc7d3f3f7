/** Destinations of messages. `kubectl explain notificationchannel` describes the fields. */
import { type Infer, anything, bool, packageOf, ref, str, time } from "../../schema/message.ts";
import { ObjectMeta } from "../../schema/meta.ts";

const trireme = packageOf("dev.trireme.v1", "trireme.dev", "v1");

export const NotificationChannelSpec = trireme("NotificationChannelSpec", {
  secretName: str(1).required(),
  allNamespaces: bool(2),
  mutedUntil: time(3),
  testID: str(4),
});
export interface NotificationChannelSpec extends Infer<typeof NotificationChannelSpec> {}

export const NotificationChannelStatus = trireme("NotificationChannelStatus", {
  destination: str(1),
  lastSentTime: time(2),
  error: str(3),
  testID: str(4),
  sent: anything(5),
  type: str(6),
});
export interface NotificationChannelStatus extends Infer<typeof NotificationChannelStatus> {}

export const NotificationChannel = trireme.kind("NotificationChannel", {
  metadata: ref(1, ObjectMeta).always(),
  spec: ref(2, NotificationChannelSpec).always(),
  status: ref(3, NotificationChannelStatus),
});
export interface NotificationChannel extends Infer<typeof NotificationChannel> {}
