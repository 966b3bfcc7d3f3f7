import { randomUUID } from "node:crypto";
import { rmSync } from "node:fs";
import { must } from "../e2e/process.ts";
import type { LabShell } from "../machines/shell.ts";

/** The name under which visitors know the site, wherever it runs. */
export const HOST = "site.example";

/** The timeout of a request that may wait, in seconds. */
const PATIENCE = "30";

/** One visitor's curl in a lab, with its cookies. It follows redirects. */
export class Browser {
  /** The address of {@link HOST}. */
  address: string;
  /** Whether it waits for a connection as a browser does. Otherwise it fails fast, to measure an outage exactly. */
  isPatient = false;
  /** Tokens that the application's pages would keep. */
  readonly session = new Map<string, string>();
  readonly origin: string;
  readonly #lab: LabShell;
  readonly #cookies: string;

  constructor(lab: LabShell, address: string, port: number) {
    this.address = address;
    this.origin = new URL(`http://${HOST}:${port}`).origin;
    this.#lab = lab;
    this.#cookies = `${lab.dir}/cookies-${randomUUID()}`;
  }

  /** Returns the body of a response. `options` are curl's, in which `@-` is `input`. Throws from status 400 on. */
  request(path: string, options: readonly string[] = [], input = ""): Promise<string> {
    return this.#curl(["--fail-with-body", ...options, new URL(path, this.origin).href], input);
  }

  /** Submits a form. */
  post(path: string, fields: Readonly<Record<string, string>>, options: readonly string[] = []): Promise<string> {
    return this.request(path, ["--data-binary", "@-", ...options], new URLSearchParams(fields).toString());
  }

  /** Returns the concatenated bodies of those files that exist. */
  download(paths: readonly string[], options: readonly string[] = []): Promise<string> {
    const urls = paths.map((path) => new URL(path, this.origin).href);
    // The exit code is that of the last URL.
    return this.#curl(["--fail", ...options, ...urls, "file:///dev/null"], "");
  }

  clearSession(): void {
    this.session.clear();
    rmSync(this.#cookies, { force: true });
  }

  #curl(args: readonly string[], input: string): Promise<string> {
    const curl = [
      ["curl", "--silent", "--show-error", "--location", "--globoff"],
      ["--noproxy", "*", "--connect-to", `::${this.address}:`],
      this.isPatient ? ["--max-time", PATIENCE] : ["--connect-timeout", "1", "--max-time", "120"],
      // Notices a machine that dies during a request.
      ["--keepalive-time", "1"],
      ["--cookie", this.#cookies, "--cookie-jar", this.#cookies],
    ].flat();
    return must("nsenter", [`--net=/run/netns/${this.#lab.netns}`, ...curl, ...args], { input, timeoutMs: 300_000 });
  }
}

/** Returns the first group of a pattern in a page, such as a form's token. Throws if there is none. */
export function extract(page: string, pattern: RegExp): string {
  const found = pattern.exec(page)?.[1];
  if (found === undefined) throw new Error(`no match of ${pattern} in: ${page.slice(0, 2_000)}`);
  return found;
}
