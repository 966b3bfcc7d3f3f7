/** The URLs of notification channels. They contain credentials, so no error quotes one. */
import { TriremeError } from "@trireme/base";

const SERVICES = ["slack", "discord", "ntfy", "telegram", "heartbeat", "webhook"] as const;

interface Address {
  /** A host name, or an IP address without brackets. */
  readonly host: string;
  readonly port: number;
  readonly isTls: boolean;
  readonly login: { readonly user: string; readonly password: string } | undefined;
}

export interface MailDestination extends Address {
  readonly kind: "mail";
  readonly from: string;
  readonly to: readonly string[];
}

export interface HttpDestination extends Address {
  readonly kind: (typeof SERVICES)[number];
  /** With the query. */
  readonly path: string;
  /** The key of a webhook's signatures: `whsec_` and base64. It is the fragment of the URL, which no request has. */
  readonly signingKey: string | undefined;
}

export type Destination = MailDestination | HttpDestination;

const MAX_URL_LENGTH = 2048;
const MAX_RECIPIENTS = 10;
const MAILBOX = /^[\w.+'=-]+@[a-z\d][a-z\d.-]*$/i;
/** Standard Webhooks requires at least 24 bytes. */
const SIGNING_KEY = /^whsec_[A-Za-z\d+/]{32,}={0,2}$/;
const DEFAULT_PORTS: Readonly<Record<string, number>> = { "http:": 80, "https:": 443, "smtp:": 587, "smtps:": 465 };

/** Matches the host and the path of the URLs that the services show to their users. */
const KNOWN: readonly (readonly [RegExp, HttpDestination["kind"]])[] = [
  [/^hooks\.slack\.com\//, "slack"],
  [/^(?:\w+\.)?discord(?:app)?\.com\/api\//, "discord"],
  [/^ntfy\.[^/]+\//, "ntfy"],
  [/^api\.telegram\.org\//, "telegram"],
  [/^hc-ping\.com\/|^[^/]+\/api\/push\//, "heartbeat"],
];

const invalid = (reason: string): TriremeError => new TriremeError("BadRequest", `the URL ${reason}`);

/** Parses the URL of a channel. Throws BadRequest. */
export function parseDestination(text: string): Destination {
  if (text.length > MAX_URL_LENGTH) throw invalid(`must have at most ${MAX_URL_LENGTH} characters`);
  const named = SERVICES.find((service) => text.trim().startsWith(`${service}+http`));
  const rest = text.trim().slice(named === undefined ? 0 : named.length + 1);
  const url = URL.canParse(rest) ? new URL(rest) : undefined;
  if (url === undefined) throw invalid('is malformed; in a password, write "/" as %2F, "?" as %3F and "#" as %23');
  const defaultPort = DEFAULT_PORTS[url.protocol];
  if (defaultPort === undefined || url.hostname === "") {
    throw invalid(`must begin with https://, smtp://, smtps:// or KIND+https:// (KIND: ${SERVICES.join(", ")})`);
  }
  const address: Address = {
    host: url.hostname.replace(/^\[(.*)\]$/, "$1"),
    port: Number(url.port) || defaultPort,
    isTls: url.protocol.endsWith("s:"),
    login: url.username || url.password ? { user: decoded(url.username), password: decoded(url.password) } : undefined,
  };
  if (url.protocol.startsWith("smtp")) return { ...address, kind: "mail", ...mailboxesOf(url, address) };
  const kind = named ?? KNOWN.find(([pattern]) => pattern.test(url.hostname + url.pathname))?.[1] ?? "webhook";
  if (kind === "telegram" && !(url.pathname.endsWith("/sendMessage") && url.searchParams.has("chat_id"))) {
    throw invalid("of Telegram must end in /botTOKEN/sendMessage?chat_id=CHAT");
  }
  if (kind === "ntfy" && url.pathname === "/") throw invalid("of ntfy must end in a topic");
  const signingKey = url.hash.slice(1) || undefined;
  if (signingKey !== undefined && (kind !== "webhook" || !SIGNING_KEY.test(signingKey))) {
    throw invalid('may have after "#" only the signing key of a webhook: whsec_ and at least 24 bytes in base64');
  }
  return { ...address, kind, path: url.pathname + url.search, signingKey };
}

function mailboxesOf(url: URL, { login }: Address): Pick<MailDestination, "from" | "to"> {
  const query = url.searchParams;
  if ([...query.keys()].some((key) => key !== "from" && key !== "to")) throw invalid("may have only from= and to=");
  // A query decodes the "+" of an address as a space.
  const all = (key: string): string[] =>
    query.getAll(key).flatMap((list) => list.split(",").map((one) => one.trim().replaceAll(" ", "+")));
  const to = all("to");
  const from = all("from")[0] ?? (MAILBOX.test(login?.user ?? "") ? login?.user : to[0]);
  if (from === undefined || to.length === 0 || ![from, ...to].every((one) => MAILBOX.test(one))) {
    throw invalid("needs plain mail addresses, as in ?from=tri@example.com&to=ops@example.com");
  }
  if (to.length > MAX_RECIPIENTS) throw invalid(`may have at most ${MAX_RECIPIENTS} recipients`);
  return { from, to };
}

function decoded(text: string): string {
  try {
    return decodeURIComponent(text);
  } catch {
    throw invalid('is malformed; in a password, write "%" as %25');
  }
}

/** Describes a destination without its credentials, such as "slack at hooks.slack.com". */
export function describeDestination(destination: Destination): string {
  const { kind, host } = destination;
  return kind === "mail" ? `mail to ${destination.to.join(", ")}` : `${kind} at ${host}`;
}
