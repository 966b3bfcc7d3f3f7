import { NOTIFICATIONCHANNELS, type NotificationChannel } from "@trireme/api";
import { ignoring } from "@trireme/base";
import type { ApiClient } from "@trireme/client";
import { CLUSTER_CHANNELS } from "@trireme/contracts";
import { plainLine } from "../colour.ts";

/** Returns a warning for each notification channel whose last message was not delivered. */
export async function channelWarnings(client: ApiClient, project?: string): Promise<string[]> {
  const channels = client.resource<NotificationChannel>(NOTIFICATIONCHANNELS, project);
  const { items = [] } = (await ignoring(["Forbidden", "NotFound"], channels.list())) ?? {};
  return items.flatMap(({ metadata: { name, namespace }, status }) => {
    const test = `tri notify test ${name}${namespace === CLUSTER_CHANNELS ? "" : ` -p ${namespace}`}`;
    return status?.error
      ? [plainLine(`warning: channel ${name} gets no messages: ${status.error}; try \`${test}\``)]
      : [];
  });
}
