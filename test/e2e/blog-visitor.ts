/** A visitor of the example blog with the patience of a browser and no retry, and its ledger. */
import { randomUUID } from "node:crypto";
import { once } from "node:events";
import { type IncomingMessage, request } from "node:http";
import { text } from "node:stream/consumers";
import { openLoop } from "./http.ts";
import { expectThat } from "./process.ts";

const TIMEOUT_MS = 30_000;
/** Requests per second. A page is the list of articles, so it passes the frontend, the backend and the database. */
const RATES = { page: 4, upload: 2, article: 2 } as const;

export type Kind = keyof typeof RATES;

/** The requests of one kind that were sent during an event. */
export interface Tally {
  readonly sent: number;
  readonly failed: number;
  /** Of the requests that have succeeded. */
  readonly longestWaitMs: number;
  /** The most recent errors. */
  readonly errors: readonly string[];
}

export type Tallies = Readonly<Record<Kind, Tally>>;

export class BlogVisitor {
  readonly #url: string;
  /** The titles of the acknowledged articles. */
  readonly #titles: string[] = [];
  /** The contents of the acknowledged uploads, by path. */
  readonly #uploads = new Map<string, string>();

  /** `url` is the origin of the blog, such as `http://172.30.1.100:8090`. */
  constructor(url: string) {
    this.#url = url;
  }

  /** Visits at a constant rate while `event` runs, and then waits for the open requests. */
  async during(event: () => Promise<unknown>): Promise<Tallies> {
    const loops = Object.entries(RATES).map(([kind, rate]) => {
      // The bound exceeds the requests that can be open, so a wait omits none.
      const loop = openLoop(rate, () => this.visit(kind as Kind), (2 * rate * TIMEOUT_MS) / 1000);
      return { kind, loop };
    });
    await event().finally(() => Promise.all(loops.map(({ loop }) => loop.stop())));
    const tallies = loops.map(({ kind, loop }) => {
      const { errors, failed, sent, slowestMs } = loop.soFar;
      return [kind, { sent, failed, longestWaitMs: slowestMs, errors }];
    });
    return Object.fromEntries(tallies) as Tallies;
  }

  /** Sends one request, and records a write that the blog acknowledges. Rejects if the request fails. */
  async visit(kind: Kind): Promise<void> {
    const id = randomUUID();
    if (kind === "page") {
      await this.#send("/api/articles");
    } else if (kind === "upload") {
      this.#uploads.set(JSON.parse(await this.#send("/api/uploads", id)).url, id);
    } else {
      await this.#send("/api/articles", JSON.stringify({ title: id, author: "visitor", body: id }));
      this.#titles.push(id);
    }
  }

  /** Returns the acknowledged articles and uploads that the blog no longer serves. */
  async lost(): Promise<{ readonly articles: string[]; readonly uploads: string[] }> {
    const titles = new Set<string>();
    for (let query = "", more = true; more;) {
      const page = JSON.parse(await this.#send(`/api/articles${query}`));
      for (const { title } of page.articles) titles.add(title);
      query = `?before=${page.articles.at(-1)?.id}`;
      more = page.more;
    }
    const uploads: string[] = [];
    for (const [path, content] of this.#uploads) {
      const served = await this.#send(path).catch(String);
      if (served !== content) uploads.push(`${path}: ${served}`);
    }
    return { articles: this.#titles.filter((title) => !titles.has(title)), uploads };
  }

  /** Sends a GET, or a POST of `body`, on a new connection. Returns the body of a successful response. */
  async #send(path: string, body?: string): Promise<string> {
    const sent = request(this.#url + path, {
      method: body === undefined ? "GET" : "POST",
      headers: { "content-type": "application/json" },
      agent: false,
      signal: AbortSignal.timeout(TIMEOUT_MS),
    });
    const [response] = (await once(sent.end(body), "response")) as [IncomingMessage];
    const content = await text(response);
    expectThat(response.statusCode! < 300, `HTTP ${response.statusCode}`);
    return content;
  }
}
