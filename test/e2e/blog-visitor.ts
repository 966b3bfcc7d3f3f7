/** A visitor of the example blog with the patience of a browser and no retry, and its ledger. */
import { randomUUID } from "node:crypto";
import { once } from "node:events";
import { type IncomingMessage, request } from "node:http";
import { text } from "node:stream/consumers";
import { errorFrom } from "@trireme/base";
import { openLoop } from "./http.ts";
import { expectThat } from "./process.ts";

const TIMEOUT_MS = 30_000;
const ARTICLES = "/api/articles";
/** Requests per second. A page is the list of articles, so it passes the frontend, the backend and the database. */
export const RATES = { page: 4, upload: 2, article: 2 };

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

/** A write that the blog has acknowledged. */
export interface Write {
  readonly kind: Exclude<Kind, "page">;
  /** The title of an article, or the content of an upload. */
  readonly id: string;
  /** Where the blog serves it. */
  readonly path: string;
  /** The time of the acknowledgement, in milliseconds since the epoch. */
  readonly at: number;
}

export class BlogVisitor {
  readonly #url: string;
  readonly #ledger = new Set<Write>();

  /** `url` is the origin of the blog, such as `http://172.30.1.100:8090`. */
  constructor(url: string) {
    this.#url = url;
  }

  /** Visits at a constant rate while `event` runs, and then waits for the open requests. */
  async during(event: () => Promise<unknown>, rates = RATES): Promise<Tallies> {
    const loops = Object.entries(rates).map(([kind, rate]) => {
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
      await this.#send(ARTICLES);
    } else if (kind === "upload") {
      const { url } = JSON.parse(await this.#send("/api/uploads", id));
      this.#ledger.add({ kind, id, path: url, at: Date.now() });
    } else {
      await this.#send(ARTICLES, JSON.stringify({ title: id, author: "visitor", body: id }));
      this.#ledger.add({ kind, id, path: ARTICLES, at: Date.now() });
    }
  }

  /**
   * Returns the acknowledged writes that the blog no longer serves, and removes them from the ledger. `since` leaves out
   * the writes that were acknowledged before that time.
   */
  async takeLost(since = 0): Promise<Write[]> {
    const due = this.#ledger
      .values()
      .filter(({ at }) => at >= since)
      .toArray();
    const titles = new Set(due.filter(({ kind }) => kind === "article").map(({ id }) => id));
    for (let query = "", more = true; more && titles.size > 0;) {
      const page = JSON.parse(await this.#send(`${ARTICLES}${query}`));
      for (const { title } of page.articles) titles.delete(title);
      query = `?before=${page.articles.at(-1)?.id}`;
      more = page.more;
    }
    const lost: Write[] = [];
    for (const write of due) {
      const { id, kind, path } = write;
      const isLost = kind === "article" ? titles.has(id) : (await this.#readUpload(path)) !== id;
      if (isLost) lost.push(write);
    }
    for (const write of lost) this.#ledger.delete(write);
    return lost;
  }

  /** Returns undefined if the blog has no such file. Rejects after any other failure, which proves no loss. */
  async #readUpload(path: string): Promise<string | undefined> {
    return this.#send(path).catch((thrown: unknown) => {
      if (errorFrom(thrown).message !== "HTTP 404") throw thrown;
      return undefined;
    });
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
