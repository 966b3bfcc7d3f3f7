import { behavior } from "../../behavior/behavior.ts";
import { AGE, NAME, orNone, printer, text } from "../../behavior/column.ts";
import type { Problems } from "../../values/field-error.ts";
import { dnsLabelProblems, dnsSubdomainProblems } from "../../values/names.ts";
import { channelState } from "./channel-state.ts";
import type { NotificationChannel } from "./notification.ts";
import { NOTIFICATIONCHANNELS } from "./resources.ts";

const MAX_TEST_ID_LENGTH = 64;

function validateChannel({ metadata: { name, namespace }, spec }: NotificationChannel, problems: Problems): void {
  problems.each("metadata.name", name, dnsLabelProblems(name));
  problems.each("spec.secretName", spec.secretName, dnsSubdomainProblems(spec.secretName));
  if (spec.allNamespaces && namespace !== "kube-system") {
    problems.forbidden("spec.allNamespaces", "may be set only in the namespace kube-system");
  }
  if ((spec.testID ?? "").length > MAX_TEST_ID_LENGTH) problems.tooLong("spec.testID", MAX_TEST_ID_LENGTH);
}

export const CHANNEL_BEHAVIOR = behavior(NOTIFICATIONCHANNELS, {
  validate: validateChannel,
  printer: printer<NotificationChannel>([
    NAME,
    text("Destination", "Where messages go.", ({ status }: NotificationChannel) => orNone(status?.destination)),
    text(
      "State",
      "Whether messages are delivered.",
      (channel: NotificationChannel) => (now) => channelState(channel, now),
    ),
    AGE,
  ]),
});
