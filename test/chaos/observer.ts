/** Uses the blog and the API as their clients do, and reads the verdict. It shares no code with libs/health. */
import { randomBytes } from "node:crypto";
import { setTimeout as sleep } from "node:timers/promises";
import { apiRequest } from "../e2e/api-request.ts";
import { type Any, adminCredentials, cachedStatus, etcdctl, getJson, isReady, tri } from "../e2e/cluster.ts";
import { expectThat } from "../e2e/process.ts";
import { lostWrites } from "./judge.ts";
import { SERVERS } from "./plan.ts";
import { type Attempt, type Span, type Timeline, emptyTimeline } from "./timeline.ts";

/** A write is sent at each interval, whether or not the previous one has ended. */
const WRITE_INTERVAL_MS = 1_000;
const WRITE_TIMEOUT_MS = 5_000;
const READ_TIMEOUT_MS = 30_000;
const VERDICT_PAUSE_MS = 2_500;
/** Writes work once this many in a row have succeeded. */
const SUCCESSES = 6;
const CONFIGMAPS = "/api/v1/namespaces/default/configmaps";

export class Observer {
  timeline: Timeline = emptyTimeline(performance.now());
  /** The acknowledged writes: titles of articles, names of ConfigMaps, and the content of each upload's path. */
  private readonly articles = new Map<string, Span>();
  private readonly configMaps = new Map<string, Span>();
  private readonly uploads = new Map<string, Span & { readonly picture: Buffer }>();
  private readonly site: string;
  private readonly writer = setInterval(() => this.write(), WRITE_INTERVAL_MS);
  private count = 0;
  private isStopped = false;

  constructor(site: string) {
    this.site = site;
    void this.readVerdicts();
  }

  stop(): void {
    this.isStopped = true;
    clearInterval(this.writer);
  }

  private write(): void {
    const name = `w${this.count++}`;
    void record(this.timeline.visits, this.articles, name, async () => {
      const picture = randomBytes(2048);
      const from = performance.now();
      const { url } = JSON.parse(String(await this.send("api/uploads", picture, WRITE_TIMEOUT_MS))) as { url: string };
      this.uploads.set(url, { from, to: performance.now(), picture });
      await this.post(name, url);
    });
    void record(this.timeline.apiWrites, this.configMaps, name, async () => {
      const { server, ...identity } = await adminCredentials();
      const request = { method: "POST", path: CONFIGMAPS, body: { metadata: { name } }, timeoutMs: WRITE_TIMEOUT_MS };
      const { status, body } = await apiRequest(server, identity, request);
      expectThat(status === 201, `${status} ${body.message}`);
    });
  }

  post(title: string, body: string): Promise<Buffer> {
    return this.send("api/articles", JSON.stringify({ title, author: "Ada", body }), WRITE_TIMEOUT_MS);
  }

  get(path: string): Promise<Buffer> {
    return this.send(path, undefined, READ_TIMEOUT_MS);
  }

  private async send(path: string, body: string | Buffer | undefined, timeoutMs: number): Promise<Buffer> {
    const response = await fetch(`${this.site}${path}`, {
      ...(body !== undefined && { method: "POST", body }),
      // Each visitor has a new connection.
      headers: { "content-type": "application/json", connection: "close" },
      signal: AbortSignal.timeout(timeoutMs),
    });
    const content = Buffer.from(await response.arrayBuffer());
    expectThat(response.ok, `${path}: ${response.status}`);
    return content;
  }

  private async readVerdicts(): Promise<void> {
    while (!this.isStopped) {
      const from = performance.now();
      const { verdicts } = this.timeline;
      const { code, stdout, stderr } = await tri(["status", "-o", "json"], { timeoutMs: READ_TIMEOUT_MS });
      const failure = { state: "Unknown", summary: `tri status exited with ${code}: ${stderr}`, problems: [] };
      verdicts.push({ from, to: performance.now(), ...(code === 0 ? JSON.parse(stdout).health : failure) });
      await sleep(VERDICT_PAUSE_MS);
    }
  }

  /** Throws unless the latest visits, all after `since`, have succeeded. */
  expectServing(since: number): void {
    expectSuccesses("visits", this.timeline.visits, since);
  }

  /** Throws unless the API accepts writes, all nodes are ready, and three members vote and have the same data. */
  async expectMachinesWell(since: number): Promise<void> {
    expectSuccesses("API writes", this.timeline.apiWrites, since);
    for (const node of (await getJson("nodes")).items) expectThat(isReady(node), `${node.metadata.name} is not ready`);
    const { members } = await etcd("member", "list");
    const voters = members.filter((member: Any) => member.isLearner !== true).map((member: Any) => member.name);
    expectThat(String(voters.toSorted()) === String(SERVERS), `the voters are ${voters}`);
    const revision = Math.min(...(await etcd("endpoint", "status")).map((one: Any) => one.Status.header.revision));
    const hashes = (await etcd("endpoint", "hashkv", `--rev=${revision}`)).map((one: Any) => one.HashKV.hash);
    expectThat(new Set(hashes).size === 1, `the members differ at revision ${revision}`);
  }

  /**
   * Returns a line for each kind of write that has lost some. Articles and uploads in `discarded` may be lost, and are
   * not expected later either. Reading all uploads takes long, so `uploads` limits them to the newest.
   */
  async findLosses(discarded: Span | undefined, uploads: number): Promise<string[]> {
    const articles = new Map(this.articles);
    const configMaps = new Map(this.configMaps);
    const recent = new Map([...this.uploads].slice(-uploads));
    const stored = await this.storedArticles();
    const missing = new Set<string>();
    for (const [url, { picture }] of recent)
      if (!(await this.get(url.slice(1)).catch(() => undefined))?.equals(picture)) missing.add(url);
    const losses = {
      articles: lostWrites(articles, new Set(stored.keys()), discarded),
      uploads: lostWrites(recent, new Set([...recent.keys()].filter((url) => !missing.has(url))), discarded),
      "uploads of stored articles": [...stored.values()].filter((url) => missing.has(url)),
    };
    for (const title of articles.keys()) if (!stored.has(title)) this.articles.delete(title);
    for (const url of missing) this.uploads.delete(url);
    const lines = Object.entries(losses);
    const { server: _, ...identity } = await adminCredentials();
    for (const { name, endpoints } of (await cachedStatus()).servers) {
      const { status, body } = await apiRequest(endpoints.https, identity, { method: "GET", path: CONFIGMAPS });
      expectThat(status === 200, `${name}: ${status} ${body.message}`);
      const names = new Set<string>(body.items.map((item: Any) => item.metadata.name));
      lines.push([`ConfigMaps on ${name}`, lostWrites(configMaps, names)]);
    }
    return lines.flatMap(([kind, lost]) =>
      lost.length === 0 ? [] : `${lost.length} ${kind} are lost, first ${lost[0]}`,
    );
  }

  /** Returns the path of each article's upload, by its title. */
  async storedArticles(): Promise<Map<string, string>> {
    const stored = new Map<string, string>();
    for (let query = ""; ;) {
      const { articles, more } = JSON.parse(String(await this.get(`api/articles${query}`))) as Any;
      for (const { title, excerpt } of articles) stored.set(title, excerpt);
      if (!more) return stored;
      query = `?before=${articles.at(-1).id}`;
    }
  }
}

function expectSuccesses(kind: string, attempts: readonly Attempt[], since: number): void {
  const last = attempts.filter(({ from }) => from > since).slice(-SUCCESSES);
  const failure = last.find(({ error }) => error !== undefined)?.error;
  expectThat(last.length === SUCCESSES && failure === undefined, `${kind} fail: ${failure}`);
}

async function record(attempts: Attempt[], acknowledged: Map<string, Span>, name: string, write: () => Promise<void>) {
  const outcome = await attempt(write);
  attempts.push(outcome);
  if (outcome.error === undefined) acknowledged.set(name, outcome);
}

/** Runs `work`, and returns its time and its error. */
export async function attempt(work: () => Promise<unknown>): Promise<Attempt> {
  const from = performance.now();
  const error = await work().then(
    () => undefined,
    (thrown: Error) => thrown.message,
  );
  return { from, to: performance.now(), error };
}

async function etcd(...args: string[]): Promise<Any> {
  const { code, stdout, stderr } = await etcdctl([...args, "-w", "json"]);
  expectThat(code === 0, `etcdctl ${args.join(" ")}: ${stderr.slice(-300)}`);
  return JSON.parse(stdout);
}
