import { type NotificationChannel, channelState } from "@trireme/api";
import {
  CLUSTER_CHANNELS,
  type ChannelStore,
  addChannel,
  isHeartbeat,
  muteChannel,
  testChannel,
} from "@trireme/contracts";
import { useState } from "react";
import { describeDenial } from "../../api/access.ts";
import { useList } from "../../api/lists.ts";
import { api } from "../../api/operations.ts";
import { useNow } from "../../api/store.ts";
import { printable } from "../../model/format.ts";
import { CHANNELS, SECRETS } from "../../model/kinds.ts";
import { command, inNamespace } from "../../model/links.ts";
import type { Tone } from "../../model/status.ts";
import { Confirm, type ConfirmProps, DialogButton, Modal } from "../../components/action.tsx";
import { Age, Card, Command, Empty, Loading, Problems, Select } from "../../components/page.tsx";
import { StatusLabel } from "../../components/status.tsx";

const HOUR_MS = 3_600_000;
const MUTE_OPTIONS = [
  ["1", "1 hour"],
  ["8", "8 hours"],
  ["24", "1 day"],
  ["168", "1 week"],
] as const;
const EXAMPLES = {
  Mail: "smtp://USER:PASSWORD@HOST:587?to=ops@example.com",
  Slack: "https://hooks.slack.com/services/…",
  Discord: "https://discord.com/api/webhooks/…",
  ntfy: "https://ntfy.sh/TOPIC",
  Telegram: "https://api.telegram.org/botTOKEN/sendMessage?chat_id=CHAT",
  Heartbeat: "heartbeat+https://HOST/PATH",
  Webhook: "https://HOST/PATH",
};

function storeOf(namespace: string): ChannelStore {
  return {
    namespace,
    channels: api.resource({ ...CHANNELS, group: "trireme.dev", version: "v1" }, namespace),
    secrets: api.resource({ ...SECRETS, group: "", version: "v1" }, namespace),
    randomBytes: (count) => crypto.getRandomValues(new Uint8Array(count)),
    sleep: (ms) => new Promise((resolve) => setTimeout(resolve, ms)),
  };
}

const notifyCommand = (namespace: string, ...words: (string | false)[]): string =>
  command("tri", "notify", ...words, ...inNamespace(namespace === CLUSTER_CHANNELS ? undefined : namespace));

/** The notification channels of a project, or of the cluster. */
export function Notifications({ namespace = CLUSTER_CHANNELS }: { namespace?: string }) {
  const { items, state, error } = useList(CHANNELS, { namespace });
  const [signingKey, setSigningKey] = useState<string>();
  if (state === "loading") return <Loading />;
  if (state === "forbidden") return <Empty title={describeDenial({ verb: "list", kind: CHANNELS, namespace })} />;
  const add = (
    <DialogButton
      variant="primary"
      needs={{ verb: "create", kind: CHANNELS, namespace }}
      dialog={(onClose) => <AddDialog namespace={namespace} onClose={onClose} onKey={setSigningKey} />}
    >
      Add a channel
    </DialogButton>
  );
  return (
    <Card title="Channels" aside={add}>
      <Problems error={error} />
      {items.map((channel) => (
        <Channel key={channel.metadata.uid} channel={channel} namespace={namespace} />
      ))}
      {items.length === 0 && (
        <Empty title={`${namespace === CLUSTER_CHANNELS ? "The cluster" : "This project"} has no channel.`}>
          A channel gets a message with the fix when something breaks, and another when it is over.
        </Empty>
      )}
      {signingKey && (
        <Modal title="The webhook's signing key" onClose={() => setSigningKey(undefined)}>
          <div className="modal-body">
            <p>The receiver can verify each request with this key and any library for Standard Webhooks.</p>
          </div>
          <div className="modal-foot">
            <Command text={signingKey} />
          </div>
        </Modal>
      )}
    </Card>
  );
}

function AddDialog(props: { namespace: string; onClose: () => void; onKey: (key: string | undefined) => void }) {
  const { namespace, onClose, onKey } = props;
  const [url, setUrl] = useState("");
  const [name, setName] = useState("");
  const run = async (): Promise<string> => {
    const { channel, signingKey } = await addChannel(storeOf(namespace), url, name);
    onKey(signingKey);
    return `Added ${channel.metadata.name}. Its test message was delivered.`;
  };
  const shown = notifyCommand(namespace, "add", name !== "" && `--name=${name}`);
  const plain = { autoComplete: "off", spellCheck: false };
  return (
    <Confirm title="Add a channel" verb="Test and add" command={shown} run={run} onClose={onClose}>
      <label className="channel-field">
        URL
        <input required {...plain} value={url} onChange={(event) => setUrl(event.target.value)} />
      </label>
      <label className="channel-field">
        Name (optional)
        <input {...plain} value={name} onChange={(event) => setName(event.target.value)} />
      </label>
      <dl className="channel-examples muted">
        {Object.entries(EXAMPLES).map(([kind, example]) => (
          <div key={kind}>
            <dt>{kind}</dt>
            <dd>{example}</dd>
          </div>
        ))}
      </dl>
    </Confirm>
  );
}

function Channel({ channel, namespace }: { channel: NotificationChannel; namespace: string }) {
  const { metadata, spec, status } = channel;
  const { name } = metadata;
  const now = Math.max(useNow(10_000), Date.now());
  const [hours, setHours] = useState("1");
  const store = storeOf(namespace);
  const isMuted = Date.parse(spec.mutedUntil ?? "") > now;
  const tone: Tone = status?.error ? "failed" : isMuted ? "warning" : status?.destination ? "ok" : "busy";
  const action = (verb: string, words: string[], rest: Pick<ConfirmProps, "run" | "children" | "danger">) => (
    <DialogButton
      label={`${verb} ${name}`}
      needs={{ verb: rest.danger ? "delete" : "patch", kind: CHANNELS, namespace, name }}
      dialog={(onClose) => (
        <Confirm
          title={`${verb} ${name}`}
          command={notifyCommand(namespace, ...words)}
          verb={verb}
          onClose={onClose}
          {...rest}
        />
      )}
    >
      {verb}
    </DialogButton>
  );
  return (
    <div className="card-foot channel">
      <div>
        <strong>{name}</strong> <StatusLabel status={{ tone, label: printable(channelState(channel, now)) }} />
        <div className="muted">
          {printable(status?.destination ?? "")}
          {status?.lastSentTime && !isHeartbeat(channel) && (
            <>
              ; last message <Age of={status.lastSentTime} ago />
            </>
          )}
        </div>
      </div>
      <div className="row">
        {action("Test", ["test", name], {
          run: () => testChannel(store, name).then(() => "The test message was delivered."),
          children: <p>The cluster sends a test message.</p>,
        })}
        {isMuted
          ? action("Unmute", ["mute", name, "--off"], {
              run: () => muteChannel(store, name).then(() => `${name} is no longer muted.`),
              children: <p>Problems that still last are sent now.</p>,
            })
          : !isHeartbeat(channel) &&
            action("Mute", ["mute", name, "--for", `${hours}h`], {
              run: () => muteChannel(store, name, Date.now() + Number(hours) * HOUR_MS).then(() => `Muted ${name}.`),
              children: (
                <>
                  <p>Problems that still last at the end are sent then.</p>
                  <Select label="Duration" value={hours} onChange={setHours} options={MUTE_OPTIONS} />
                </>
              ),
            })}
        {action("Remove", ["remove", name], {
          danger: true,
          run: () => store.channels.delete(name).then(() => `Removed ${name}.`),
          children: <p>It gets no further messages, and its URL is deleted.</p>,
        })}
      </div>
    </div>
  );
}
