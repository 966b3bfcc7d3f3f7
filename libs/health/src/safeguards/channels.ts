import type { NotificationChannel } from "@trireme/api";
import { CLUSTER_CHANNELS, isHeartbeat } from "@trireme/contracts";
import { sh } from "@trireme/diagnosis";
import type { Context } from "../facts.ts";
import { quoted } from "../text.ts";
import { type Lapse, type Row, pastTime } from "./row.ts";

/** A delivery is retried, so the other channels get a message only if the failure lasts. */
const FAILING_MS = 600_000;

/** Returns a row for each channel, and for each that the cluster lacks. */
export function channelRows(context: Context): Row[] {
  const { channels = [], cluster } = context;
  const rows = channels.map((channel) => channelRow(context, channel));
  if (cluster === undefined) return rows;
  if (!channels.some((one) => one.spec.allNamespaces && !isHeartbeat(one))) {
    const warning = { text: "no channel receives the alerts of the cluster", fix: "tri notify add" };
    rows.push({ id: "channels/alerts", subject: "channel for alerts", isOff: true, warning });
  }
  // A second server reports the loss of the first.
  if (cluster.servers.length === 1 && !channels.some(isHeartbeat)) {
    const warning = { text: "no heartbeat reports the loss of the only server", fix: "tri notify add HEARTBEAT_URL" };
    rows.push({ id: "channels/heartbeat", subject: "heartbeat", isOff: true, warning });
  }
  return rows;
}

function channelRow({ namespace, now, timers }: Context, channel: NotificationChannel): Row {
  const { name } = channel.metadata;
  const { error, lastSentTime } = channel.status ?? {};
  // The status of a heartbeat does not record each request.
  const lastSuccessAt = isHeartbeat(channel) ? undefined : pastTime(lastSentTime, now);
  const row = { id: `channel/${name}`, subject: `channel ${name}`, lastSuccessAt };
  const scope = namespace === CLUSTER_CHANNELS ? "" : sh` -p ${namespace}`;
  if (!error) {
    const { mutedUntil = "" } = channel.spec;
    if (isHeartbeat(channel) || timers.hasPassed(Date.parse(mutedUntil))) return row;
    const text = `channel ${name} is muted until ${mutedUntil}`;
    return { ...row, isOff: true, warning: { text, fix: sh`tri notify mute ${name} --off` + scope } };
  }
  const summary = `channel ${name} gets no messages`;
  const fix = sh`tri notify test ${name}` + scope;
  const reason = quoted(error);
  const failure: Lapse = { type: "ChannelFailing", severity: "Warning", summary, reason, fix, delayMs: FAILING_MS };
  return { ...row, failure, warning: { text: `${summary}: ${error}`, fix } };
}
