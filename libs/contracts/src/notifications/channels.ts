/** The operations on notification channels that the command line and the web interface share. */
import { type NotificationChannel, type ResourceApi, type Secret, formatTime } from "@trireme/api";
import { TriremeError, ignoring } from "@trireme/base";
import { parseDestination } from "./destination.ts";

/** The namespace of the cluster's channels. Only administrators write there, so its URLs may reach any address. */
export const CLUSTER_CHANNELS = "kube-system";
/** The key of the URL in a channel's Secret. */
export const CHANNEL_URL_KEY = "url";
export const MAX_NAMESPACE_CHANNELS = 10;

const POLL_MS = 250;
/** Covers a delivery in flight, the wait for the rate limit, and the delivery of the test message. */
const TEST_TIMEOUT_MS = 60_000;

/** The API of one namespace. Its errors have the code of their Status. */
export interface ChannelStore {
  readonly namespace: string;
  readonly channels: ResourceApi<NotificationChannel>;
  readonly secrets: ResourceApi<Secret>;
  /** Returns cryptographically random bytes. */
  randomBytes(count: number): Uint8Array;
  sleep(ms: number): Promise<void>;
}

export interface AddedChannel {
  readonly channel: NotificationChannel;
  /** Set if it was generated, for a webhook whose URL has none. */
  readonly signingKey: string | undefined;
}

/** A test message that has failed, or that the cluster has not attempted in time. */
export class UndeliveredError extends TriremeError {}

const randomId = (store: ChannelStore): string =>
  Array.from(store.randomBytes(5), (byte) => byte.toString(16).padStart(2, "0")).join("");

/** Creates a channel and tests it. If the test fails, removes the channel and throws as {@link testChannel} does. */
export async function addChannel(store: ChannelStore, url: string, givenName?: string): Promise<AddedChannel> {
  const { channels, namespace, secrets } = store;
  const destination = parseDestination(url);
  const name = givenName || destination.kind;
  const needsKey = destination.kind === "webhook" && destination.signingKey === undefined;
  const signingKey = needsKey ? `whsec_${btoa(String.fromCodePoint(...store.randomBytes(24)))}` : undefined;
  // The Secret of a removed channel of this name may still exist.
  const secretName = `notify-${name}-${randomId(store)}`;
  const identity = { apiVersion: "trireme.dev/v1", kind: "NotificationChannel" };
  const spec = { secretName, allNamespaces: namespace === CLUSTER_CHANNELS };
  const { metadata } = await channels.create({ ...identity, metadata: { name, namespace }, spec });
  try {
    await secrets.create({
      apiVersion: "v1",
      kind: "Secret",
      metadata: { name: secretName, namespace, ownerReferences: [{ ...identity, name, uid: metadata.uid! }] },
      stringData: { [CHANNEL_URL_KEY]: needsKey ? `${url.trim().replace(/#$/, "")}#${signingKey}` : url.trim() },
    });
    return { channel: await testChannel(store, name), signingKey };
  } catch (thrown) {
    await ignoring("NotFound", channels.delete(name));
    throw thrown;
  }
}

/** Sends a test message through the cluster. Throws {@link UndeliveredError}. */
export async function testChannel(store: ChannelStore, name: string): Promise<NotificationChannel> {
  const testID = randomId(store);
  await store.channels.patch(name, { type: "merge", body: { spec: { testID } } });
  for (let waitedMs = 0; waitedMs < TEST_TIMEOUT_MS; waitedMs += POLL_MS) {
    await store.sleep(POLL_MS);
    const channel = await store.channels.get(name);
    const { spec, status } = channel;
    // If another client has requested a test since, accept the result of that later test.
    if (status?.testID !== testID && status?.testID !== spec.testID) continue;
    if (!status?.error) return channel;
    throw new UndeliveredError("ServiceUnavailable", `the test message was not delivered: ${status.error}`);
  }
  throw new UndeliveredError("Timeout", `the cluster has not sent the test message within ${TEST_TIMEOUT_MS / 1000} s`);
}

/** Mutes a channel until a time in milliseconds since the epoch. Without a time, ends the muting. */
export async function muteChannel({ channels }: ChannelStore, name: string, until?: number): Promise<void> {
  await channels.patch(name, { type: "merge", body: { spec: { mutedUntil: until ? formatTime(until) : null } } });
}

/** A heartbeat cannot be muted, since its silence is the alarm. */
export function isHeartbeat({ status }: NotificationChannel): boolean {
  return status?.type === "heartbeat";
}
