/** The HTTP request that each service expects. */
import { createHash, createHmac } from "node:crypto";
import { formatTime } from "@trireme/api";
import type { HttpDestination } from "@trireme/contracts";
import type { Letter } from "./letter.ts";

/** Discord accepts 2000 characters. */
const MAX_CHAT_LENGTH = 1990;

export interface HttpRequest {
  readonly method: "GET" | "POST";
  readonly path: string;
  readonly headers: Readonly<Record<string, string>>;
  readonly body: string;
}

export const messageIdOf = ({ id }: Letter): string => createHash("sha256").update(id).digest("hex").slice(0, 32);

/** Chat services interpret no markup in a code block. Mentions are also broken up, for those that do. */
function codeBlock(text: string): string {
  const plain = text.replaceAll("`", "'").replaceAll(/(?<![a-z\d])@/gi, "@\u200B");
  return `\`\`\`\n${plain.slice(0, MAX_CHAT_LENGTH).toWellFormed()}\n\`\`\``;
}

export function requestOf({ kind, path, signingKey }: HttpDestination, letter: Letter, now: number): HttpRequest {
  const { title, text } = letter;
  const json = (value: object): HttpRequest => {
    return { method: "POST", path, headers: { "content-type": "application/json" }, body: JSON.stringify(value) };
  };
  switch (kind) {
    case "heartbeat":
      return { method: "GET", path, headers: {}, body: "" };
    case "slack":
      return json({ text: codeBlock(text).replaceAll("&", "&amp;").replaceAll("<", "&lt;").replaceAll(">", "&gt;") });
    case "discord":
      return json({ content: codeBlock(text), allowed_mentions: { parse: [] } });
    case "telegram": {
      const chat = new URLSearchParams(path.slice(path.indexOf("?")));
      return json({ ...Object.fromEntries(chat), text, entities: [{ type: "pre", offset: 0, length: text.length }] });
    }
    case "ntfy": {
      const query = new URLSearchParams({ title, priority: letter.isCritical ? "high" : "default" });
      const headers = { "content-type": "text/plain; charset=utf-8" };
      return { method: "POST", path: `${path}${path.includes("?") ? "&" : "?"}${query}`, headers, body: text };
    }
    case "webhook": {
      const { type, cluster, alerts } = letter;
      const data = { cluster, title, text, alerts };
      const request = json({ type: type === "test" ? type : `alert.${type}`, timestamp: formatTime(now), data });
      const signed = signatureHeaders(`msg_${messageIdOf(letter)}`, request.body, signingKey, now);
      return { ...request, headers: { ...request.headers, ...signed } };
    }
  }
}

/** Returns the headers of the Standard Webhooks specification, 1.0.0. */
function signatureHeaders(id: string, body: string, key: string | undefined, now: number): Record<string, string> {
  const timestamp = String(Math.floor(now / 1000));
  const headers = { "webhook-id": id, "webhook-timestamp": timestamp };
  if (key === undefined) return headers;
  const hmac = createHmac("sha256", Buffer.from(key.slice("whsec_".length), "base64"));
  return { ...headers, "webhook-signature": `v1,${hmac.update(`${id}.${timestamp}.${body}`).digest("base64")}` };
}
