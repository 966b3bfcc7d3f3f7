/**
 * Goal: a password crosses only a verified TLS connection, and a project's message goes to the address that was checked.
 * Method: aiosmtpd and a webhook on loopback, with a self-signed certificate.
 */
import { mkdtempSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { getCACertificates, setDefaultCACertificates } from "node:tls";
import { parseDestination } from "@trireme/contracts";
import { type Letter, deliver } from "@trireme/notify";
import { afterAll, afterEach, beforeAll, expect, it, vi } from "vitest";
import { Receivers } from "../e2e/observability/receivers.ts";
import { must } from "../e2e/process.ts";

// Loopback stands for an opened private network.
vi.mock("../../libs/notify/src/addresses.ts", () => ({ classify: () => "allowed" }));

const LETTER: Letter = { id: "1", type: "test", isCritical: false, title: "ä", text: "ö", cluster: "prod", alerts: [] };
const USUAL_CAS = getCACertificates();
const { signal } = new AbortController();
const dir = mkdtempSync(join(tmpdir(), "notify-"));
const cert = join(dir, "cert");
const key = join(dir, "key");
let receivers: Receivers;

beforeAll(async () => {
  const request = "req -x509 -newkey ed25519 -nodes -subj /CN=mail -addext subjectAltName=IP:127.0.0.1,DNS:mail.test";
  await must("openssl", [...request.split(" "), "-out", cert, "-keyout", key]);
  receivers = await Receivers.onLoopback(cert, key);
});
afterEach(() => {
  setDefaultCACertificates(USUAL_CAS);
  vi.unstubAllEnvs();
});
afterAll(async () => {
  await receivers.stop();
  rmSync(dir, { recursive: true });
});

const trust = (): void => setDefaultCACertificates([readFileSync(cert, "utf8")]);
const urlOf = (port: string, login: string, to: string): string =>
  `${port === "smtps" ? port : "smtp"}://${login}127.0.0.1:${receivers.ports[port]}?to=${to}@example.com`;
const send = (url: string) => deliver(parseDestination(url), LETTER, { signal });

it.each(["starttls", "smtps"])("logs in by %s, only with a trusted certificate", async (port) => {
  expect(await send(urlOf(port, "tri:p%40ss@", port))).toBe("the certificate of the destination is not trusted");
  trust();
  expect(await send(urlOf(port, "tri:wrong@", port))).toContain("rejected the user name or the password");
  expect(await send(urlOf(port, "tri:p%40ss@", port))).toBeUndefined();
  expect(await receivers.waitFor(`${port}@example.com`, /ö/)).toMatchObject({ title: "[prod] ä" });
});

it("sends no password without STARTTLS", async () => {
  expect(await send(urlOf("cleartextLogin", "tri:p%40ss@", "a"))).toContain("rejected STARTTLS");
});

it("accepts the self-signed certificate of a relay without a password", async () => {
  expect(await send(urlOf("starttls", "", "a"))).toBeUndefined();
});

it("fails a test if one recipient is rejected", async () => {
  expect(await send(urlOf("smtp", "", "a@example.com,nobody"))).toContain("a recipient (SMTP 550)");
});

it("resolves the host of a project once, uses no proxy for it, and hides why a private host fails", async () => {
  trust();
  for (const name of ["http_proxy", "HTTP_PROXY"]) vi.stubEnv(name, "127.0.0.1:1");
  for (const name of ["no_proxy", "NO_PROXY"]) vi.stubEnv(name, "");
  const resolve = vi.fn<() => Promise<string[]>>(async () => ["127.0.0.1"]);
  const options = { signal, resolve, restriction: () => ({ own: [], allowed: [] }) };
  const ofProject = (url: string) => deliver(parseDestination(url.replace("127.0.0.1", "mail.test")), LETTER, options);
  expect(await ofProject(urlOf("starttls", "tri:p%40ss@", "a"))).toBeUndefined();
  expect(await ofProject(receivers.webhookUrl("/a"))).toBeUndefined();
  expect(resolve).toHaveBeenCalledTimes(2);
  expect(await ofProject("http://127.0.0.1:1/")).toBe(await ofProject(receivers.webhookUrl("/a").split("#")[0]!));
  expect(await send(receivers.webhookUrl("/a"))).toBe("the connection was refused");
});
