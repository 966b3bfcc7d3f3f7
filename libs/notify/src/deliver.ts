/** Sends one letter. */
import type { LookupAddress } from "node:dns";
import { Resolver } from "node:dns/promises";
import { once } from "node:events";
import http from "node:http";
import { Agent as HttpsAgent, request as httpsRequest } from "node:https";
import { type LookupFunction, connect, isIP } from "node:net";
import { networkInterfaces } from "node:os";
import { VERSION, untilAborted } from "@trireme/base";
import { type Destination, type HttpDestination, type MailDestination, proxyVariables } from "@trireme/contracts";
import { type Restriction, classify } from "./addresses.ts";
import type { Letter } from "./letter.ts";
import { messageIdOf, requestOf } from "./requests.ts";

/** Covers resolving, connecting and the response. */
const TIMEOUT_MS = 15_000;
const MAX_SMTP_RESPONSE_BYTES = 16_384;

const NOT_PUBLIC =
  "the host has no public address; an administrator can open a private network with the setting notifications.allowed-networks";

export interface DeliverOptions {
  /** Absent for the URL of an administrator. */
  readonly restriction?: (() => Restriction) | undefined;
  readonly signal: AbortSignal;
  readonly resolve?: typeof resolveHost;
}

/** Returns why the letter was not delivered, or undefined. The reason has no part of the URL or of a response's text. */
export type Deliver = (to: Destination, letter: Letter, options: DeliverOptions) => Promise<string | undefined>;

export const deliver: Deliver = async (to, letter, options) => {
  const { restriction, resolve = resolveHost } = options;
  const done = new AbortController();
  const timer = setTimeout(() => done.abort(), TIMEOUT_MS);
  const signal = AbortSignal.any([options.signal, done.signal]);
  let lookup: LookupFunction | undefined;
  let isPrivate = false;
  try {
    if (restriction !== undefined) {
      const addresses = isIP(to.host) ? [to.host] : await resolve(to.host, signal);
      const local = Object.values(networkInterfaces()).flatMap((all = []) => all.map(({ address }) => address));
      const { own, allowed } = restriction();
      const classes = addresses.map((one) => classify(one, { own: [...own, ...local], allowed }));
      // Unknown and forbidden hosts get the same reason, so that a tenant cannot discover internal names.
      if (addresses.length === 0 || classes.includes("forbidden")) return NOT_PUBLIC;
      isPrivate = classes.includes("allowed");
      lookup = lookupOf(addresses);
    }
    const sending = to.kind === "mail" ? sendMail(to, letter, lookup, signal) : sendHttp(to, letter, lookup, signal);
    await untilAborted(sending, signal);
    return undefined;
  } catch (thrown) {
    // The details would map the ports of a private network.
    if (isPrivate) return "the destination is unreachable or has rejected the message";
    return signal.aborted ? `no response within ${TIMEOUT_MS / 1000} s` : reasonOf(thrown as Failure);
  } finally {
    clearTimeout(timer);
    done.abort();
  }
};

/** Queries DNS directly: getaddrinfo runs in a small pool of threads, which one slow domain would occupy. */
async function resolveHost(host: string, signal: AbortSignal): Promise<string[]> {
  const resolver = new Resolver({ timeout: 2000, tries: 2 });
  signal.addEventListener("abort", () => resolver.cancel());
  const answers = await Promise.allSettled([resolver.resolve4(host), resolver.resolve6(host)]);
  return answers.flatMap((answer) => (answer.status === "fulfilled" ? answer.value.slice(0, 4) : []));
}

/** Returns a lookup that yields the checked addresses, since a second query could return others. */
function lookupOf(addresses: readonly string[]): LookupFunction {
  const found = addresses.map((address): LookupAddress => ({ address, family: isIP(address) }));
  return (_host, { all }, callback) =>
    setImmediate(() => (all ? callback(null, found) : callback(null, found[0]!.address, found[0]!.family)));
}

/** Follows no redirect and reads no body. With `lookup` it uses no proxy, which would resolve the name again. */
function sendHttp(to: HttpDestination, letter: Letter, lookup: LookupFunction | undefined, signal: AbortSignal) {
  const { host, port, login } = to;
  const { body, headers, ...target } = requestOf(to, letter, Date.now());
  const { Agent, request } = to.isTls ? { Agent: HttpsAgent, request: httpsRequest } : http;
  return new Promise<void>((resolve, reject) => {
    const options = {
      host,
      port,
      signal,
      ...target,
      agent: new Agent(lookup ? { lookup } : { proxyEnv: proxyVariables(process.env) }),
      auth: login && `${login.user}:${login.password}`,
      headers: { ...headers, "user-agent": `trireme/${VERSION}` },
    };
    request(options, (response) => {
      const { statusCode = 0 } = response;
      response.destroy();
      if (statusCode >= 200 && statusCode < 300) resolve();
      else reject(Object.assign(new Error("rejected"), { statusCode }));
    })
      .on("error", reject)
      .end(body);
  });
}

async function sendMail(to: MailDestination, letter: Letter, lookup: LookupFunction | undefined, signal: AbortSignal) {
  const { createTransport } = await import("nodemailer");
  const { host, port, login } = to;
  const connection = connect({ host, port, signal, ...(lookup && { lookup }) }).on("error", () => undefined);
  await once(connection, "connect");
  const transport = createTransport({
    host,
    port,
    connection,
    secure: to.isTls,
    ...(login && { auth: { user: login.user, pass: login.password }, requireTLS: true }),
    // Without a password, encryption is opportunistic (RFC 7435): local relays have self-signed certificates.
    tls: { rejectUnauthorized: to.isTls || login !== undefined },
    maxResponseSize: MAX_SMTP_RESPONSE_BYTES,
  });
  const { rejectedErrors } = await transport.sendMail({
    from: { name: "Trireme", address: to.from },
    to: [...to.to],
    subject: `[${letter.cluster}] ${letter.title}`,
    text: letter.text,
    messageId: `<${messageIdOf(letter)}@${to.from.split("@")[1]}>`,
    // RFC 3834: no automatic replies.
    headers: { "auto-submitted": "auto-generated" },
  });
  // Only a test fails for a rejected recipient. Retrying an alert would send it to the others again.
  if (letter.type === "test" && rejectedErrors?.[0] !== undefined) throw rejectedErrors[0];
}

interface Failure {
  readonly code?: unknown;
  readonly message?: string;
  readonly statusCode?: number;
  readonly responseCode?: number;
}

const REASONS: Readonly<Record<string, string>> = {
  ENOTFOUND: "the host name does not exist",
  EAI_AGAIN: "the host name cannot be resolved",
  ECONNREFUSED: "the connection was refused",
  EHOSTUNREACH: "there is no route to the host",
  ENETUNREACH: "there is no route to the host",
  EAUTH: "the mail server has rejected the user name or the password",
  EENVELOPE: "the mail server has rejected the sender or a recipient",
  EMESSAGE: "the mail server has rejected the message",
  ETLS: "the mail server has rejected STARTTLS, which a password requires",
};

function reasonOf({ code, message = "", statusCode, responseCode }: Failure): string {
  if (statusCode !== undefined) {
    const hint = statusCode >= 300 && statusCode < 400 ? ", and redirects are not followed" : "";
    return `the destination responded with HTTP status ${statusCode}${hint}`;
  }
  if (!responseCode && /certificate/i.test(message)) return "the certificate of the destination is not trusted";
  const name = /^[A-Z\d_]{1,40}$/.test(String(code)) ? String(code) : "unknown error";
  return `${REASONS[name] ?? `the connection has failed: ${name}`}${responseCode ? ` (SMTP ${responseCode})` : ""}`;
}
