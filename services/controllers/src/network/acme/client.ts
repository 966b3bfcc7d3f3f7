import { createHash, createPrivateKey, createPublicKey, sign } from "node:crypto";
import { Agent, request } from "node:https";
import { rootCertificates } from "node:tls";
import { TriremeError } from "@trireme/base";
import { proxyVariables } from "@trireme/contracts";

/** Request timeout. */
const TIMEOUT_MS = 15_000;
/** Maximum response size. A certificate chain is only a few kilobytes. */
const MAX_RESPONSE = 256 * 1024;
const POLL_MS = 1_000;
/** Validation and issuance normally take seconds. After this many polls, the order fails and is retried later. */
const MAX_POLLS = 60;

/** Maximum attempts per request when the server returns `badNonce`. */
const MAX_ATTEMPTS = 5;

export interface AcmeOptions {
  /** ACME directory URL. */
  readonly directory: string;
  /** PEM CA bundle trusted for the directory URL, in addition to the default roots. */
  readonly ca: string;
  readonly email: string;
  /** PEM-encoded EC P-256 account key. */
  readonly key: string;
  /** Environment with HTTPS_PROXY and NO_PROXY, in upper or lower case. */
  readonly env: NodeJS.ProcessEnv;
  readonly sleep: (ms: number) => Promise<void>;
  /** Selects DNS-01 challenges. Keeps a TXT record published while `validate` runs. */
  readonly withRecord?: WithRecord | undefined;
}

export type WithRecord = (name: string, value: string, validate: () => Promise<void>) => Promise<void>;

interface Response {
  readonly headers: Readonly<Record<string, string | string[] | undefined>>;
  readonly status: number;
  readonly body: string;
}

interface Directory {
  readonly newNonce: string;
  readonly newAccount: string;
  readonly newOrder: string;
}

interface Challenge {
  readonly type: string;
  readonly url: string;
  readonly token: string;
  readonly error?: { readonly detail?: string };
}

/** An order or authorization. */
interface Progress {
  readonly status: string;
  readonly authorizations?: readonly string[];
  readonly challenges?: readonly Challenge[];
  readonly finalize?: string;
  readonly certificate?: string;
  readonly error?: { readonly detail?: string };
}

/**
 * Returns the account key's thumbprint (RFC 7638). An HTTP-01 response is `<token>.<thumbprint>` (RFC 8555, 8.1), so
 * the proxies need no per-challenge state.
 */
export function thumbprintOf(key: string): string {
  const { crv, kty, x, y } = createPublicKey(key).export({ format: "jwk" });
  return createHash("sha256").update(JSON.stringify({ crv, kty, x, y })).digest("base64url");
}

/** Requests certificates from an ACME server (RFC 8555) with HTTP-01 or DNS-01 challenges. */
export class AcmeClient {
  private readonly options: AcmeOptions;
  private readonly agent: Agent;
  private nonce: string | undefined;
  private account: string | undefined;

  constructor(options: AcmeOptions) {
    this.options = options;
    this.agent = new Agent({ proxyEnv: proxyVariables(options.env), timeout: TIMEOUT_MS });
  }

  /** Orders a certificate for a PEM CSR and returns the PEM chain. For DNS-01, `hosts` has one name. */
  async issue(hosts: readonly string[], csr: string): Promise<string> {
    const directory = JSON.parse((await this.send("GET", this.options.directory)).body) as Directory;
    await this.ensureAccount(directory);
    const identifiers = hosts.map((value) => ({ type: "dns", value }));
    const created = await this.post(directory, directory.newOrder, { identifiers });
    const url = String(created.headers["location"]);
    const order = JSON.parse(created.body) as Progress;
    for (const authorization of order.authorizations ?? []) await this.authorize(directory, authorization, hosts[0]!);
    const der = csr.replaceAll(/-----[^-]+-----|\s/g, "");
    const text = Buffer.from(der, "base64").toString("base64url");
    await this.post(directory, order.finalize ?? "", { csr: text });
    const { certificate = "" } = await this.poll(directory, url);
    return (await this.post(directory, certificate)).body;
  }

  /** Registers an account for the key, or looks up the existing account. */
  private async ensureAccount(directory: Directory): Promise<void> {
    if (this.account !== undefined) return;
    const { email } = this.options;
    const contact = email === "" ? {} : { contact: [`mailto:${email}`] };
    const { headers } = await this.post(directory, directory.newAccount, { termsOfServiceAgreed: true, ...contact });
    this.account = String(headers["location"]);
  }

  private async authorize(directory: Directory, url: string, host: string): Promise<void> {
    const { challenges = [], status } = JSON.parse((await this.post(directory, url)).body) as Progress;
    if (status === "valid") return;
    const { key, withRecord } = this.options;
    const wanted = withRecord === undefined ? "http-01" : "dns-01";
    const challenge = challenges.find(({ type }) => type === wanted);
    if (challenge === undefined) throw new TriremeError("BadRequest", `the issuer offers no ${wanted} challenge`);
    const validate = async (): Promise<void> => {
      await this.post(directory, challenge.url, {});
      await this.poll(directory, url);
    };
    if (withRecord === undefined) return validate();
    // RFC 8555, 8.4. The name is not taken from the response, so the issuer cannot choose the hook's input.
    const value = createHash("sha256")
      .update(`${challenge.token}.${thumbprintOf(key)}`)
      .digest("base64url");
    await withRecord(`_acme-challenge.${host.replace(/^\*\./, "")}`, value, validate);
  }

  /** Polls an order or authorization until it is valid. Throws the server's error if it becomes invalid. */
  private async poll(directory: Directory, url: string): Promise<Progress> {
    for (let polls = 0; polls < MAX_POLLS; polls++) {
      const progress = JSON.parse((await this.post(directory, url)).body) as Progress;
      if (progress.status === "valid") return progress;
      if (progress.status === "invalid") {
        const errors = [progress, ...(progress.challenges ?? [])].flatMap(({ error }) => error?.detail ?? []);
        throw new TriremeError("BadRequest", errors.join("; ") || "the issuer rejected the request");
      }
      await this.options.sleep(POLL_MS);
    }
    throw new TriremeError("Timeout", "the issuer did not complete the request in time");
  }

  /** Sends a signed request, or a POST-as-GET if `payload` is omitted. Retries on `badNonce`. */
  private async post(directory: Directory, url: string, payload?: object): Promise<Response> {
    for (let attempt = 1; ; attempt++) {
      this.nonce ??= String((await this.send("HEAD", directory.newNonce)).headers["replay-nonce"]);
      const body = this.signed(url, this.nonce, payload);
      this.nonce = undefined;
      const response = await this.send("POST", url, body);
      const nonce = response.headers["replay-nonce"];
      if (typeof nonce === "string") this.nonce = nonce;
      if (response.status < 300) return response;
      if (attempt < MAX_ATTEMPTS && response.body.includes("urn:ietf:params:acme:error:badNonce")) continue;
      throw new TriremeError("BadRequest", `${new URL(url).host}: ${detailOf(response)}`, { reason: "IssuerFailed" });
    }
  }

  private signed(url: string, nonce: string, payload: object | undefined): string {
    const key = createPrivateKey(this.options.key);
    const { crv, kty, x, y } = createPublicKey(this.options.key).export({ format: "jwk" });
    const identity = this.account === undefined ? { jwk: { crv, kty, x, y } } : { kid: this.account };
    const encode = (value: object): string => Buffer.from(JSON.stringify(value)).toString("base64url");
    const head = encode({ alg: "ES256", nonce, url, ...identity });
    const content = payload === undefined ? "" : encode(payload);
    const signature = sign("sha256", Buffer.from(`${head}.${content}`), { key, dsaEncoding: "ieee-p1363" });
    return JSON.stringify({ protected: head, payload: content, signature: signature.toString("base64url") });
  }

  private send(method: string, url: string, body = ""): Promise<Response> {
    return new Promise((resolve, reject) => {
      const headers = { "user-agent": "trireme", "content-type": "application/jose+json" };
      const ca = [...rootCertificates, this.options.ca];
      const sent = request(url, { method, headers, ca, agent: this.agent, timeout: TIMEOUT_MS }, (response) => {
        let text = "";
        response.setEncoding("utf8").on("data", (part: string) => {
          text += part;
          if (text.length > MAX_RESPONSE) sent.destroy(new Error("the response is too large"));
        });
        response.on("error", reject);
        response.on("end", () => resolve({ status: response.statusCode ?? 0, headers: response.headers, body: text }));
      });
      sent.on("timeout", () => sent.destroy(new Error("no response")));
      const fail = (cause: Error): void =>
        reject(
          new TriremeError("ServiceUnavailable", `${new URL(url).host}: ${cause.message}`, {
            cause,
            reason: "IssuerFailed",
          }),
        );
      sent.on("error", fail).end(body);
    });
  }
}

function detailOf({ body, status }: Response): string {
  const detail = /"detail":\s*"([^"]{1,500})"/.exec(body)?.[1];
  return detail ?? `HTTP status ${status}`;
}
