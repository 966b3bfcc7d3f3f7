import { randomUUID } from "node:crypto";
import { constants, open } from "node:fs/promises";
import { basename } from "node:path";
import { sleep } from "@trireme/base";
import { kubectl } from "../../e2e/cluster.ts";
import { openLoop } from "../../e2e/http.ts";
import { expectThat, within } from "../../e2e/process.ts";

/** Connects as the superuser in a container of the blog's database, and prints only values. */
export const PSQL = ["/usr/lib/postgresql/15/bin/psql", "-XAtq", "-h/run/postgresql", "-Upostgres", "-dblog"];

/** Returns the lines that a command prints in a pod behind a Service of the blog. */
async function inService(service: string, ...command: string[]): Promise<Set<string>> {
  return new Set((await kubectl("exec", "-n", "blog", `service/${service}`, "--", ...command)).split("\n"));
}

/** A write that the blog has acknowledged. Times are in ms since the epoch. */
export interface Write {
  readonly text: string;
  readonly url: string;
  readonly sentAt: number;
  readonly doneAt: number;
}

/** Posts articles and uploads to the blog. */
export class BlogWriter {
  readonly rows: Write[] = [];
  readonly uploads: Write[] = [];
  readonly #url: string;
  readonly #loops: ReturnType<typeof openLoop>[];

  /** Storage that hangs blocks a thread of the backend for each of the `openUploads`. */
  constructor(url: string, openUploads = 1) {
    this.#url = url;
    const article = (title: string): string => JSON.stringify({ title, author: "bench", body: title });
    this.#loops = [
      openLoop(4, () => this.#post("articles", this.rows, article), 80),
      openLoop(2, () => this.#post("uploads", this.uploads, String), openUploads),
    ];
  }

  async #post(path: string, writes: Write[], bodyOf: (text: string) => string): Promise<void> {
    const text = randomUUID();
    const sentAt = Date.now();
    const response = await fetch(`${this.#url}api/${path}`, {
      method: "POST",
      headers: { "content-type": "application/json", connection: "close" },
      body: bodyOf(text),
      signal: AbortSignal.timeout(20_000),
    });
    const body = await response.text();
    expectThat(response.status === 201, body);
    writes.push({ text, url: JSON.parse(body).url, sentAt, doneAt: Date.now() });
  }

  /**
   * Throws if an acknowledged row is lost, or an upload that was not acknowledged within `mayLose`. Returns the other
   * uploads that are lost, and no longer expects them.
   */
  async verify(mayLose = { from: 0, to: 0 }): Promise<Write[]> {
    const rows = [...this.rows];
    const uploads = [...this.uploads];
    const titles = await inService("postgres", ...PSQL, "-c", "select title from articles");
    // A file is named after the digest of its content.
    const files = await inService("backend", "sh", "-c", "cd /uploads && sha256sum *");
    const missing = uploads.filter(({ url }) => !files.has(`${basename(url)}  ${basename(url)}`));
    const lost = [
      ...rows.filter(({ text }) => !titles.has(text)),
      ...missing.filter(({ doneAt }) => doneAt < mayLose.from || doneAt > mayLose.to),
    ];
    expectThat(lost.length === 0, `${lost.length} writes are lost, first ${JSON.stringify(lost[0])}`);
    for (const upload of missing) this.uploads.splice(this.uploads.indexOf(upload), 1);
    return missing;
  }

  /** Returns when the requests were sent that have failed. */
  failures(): number[] {
    return this.#loops.flatMap(({ soFar }) => soFar.failedSentAt);
  }

  async stop(): Promise<void> {
    await Promise.all(this.#loops.map((loop) => loop.stop()));
  }
}

/**
 * Writes synchronously to a file until the storage refuses. Unlike a container, this writer survives all that happens to
 * its node, as a kernel's cache can. Returns a function that throws if a write begun after `movedAt` has succeeded.
 */
export async function startStaleWriter(path: string): Promise<(movedAt: number) => Promise<void>> {
  const file = await open(path, constants.O_WRONLY | constants.O_CREAT | constants.O_SYNC);
  let lastAt = 0;
  let refusal: NodeJS.ErrnoException | undefined;
  const write = async (): Promise<void> => {
    const at = Date.now();
    await file.write(String(at), 0);
    lastAt = at;
  };
  await write();
  const repeat = async (): Promise<void> => {
    for (;;) await sleep(200).then(write);
  };
  void repeat()
    .finally(() => file.close())
    .catch((error: NodeJS.ErrnoException) => (refusal = error));
  return async (movedAt) => {
    // After a cut, TCP may wait two minutes before it retransmits.
    await within(240_000, "the stale write ends", () =>
      expectThat(refusal !== undefined || lastAt > movedAt, "it blocks"),
    );
    expectThat(lastAt <= movedAt, `two writers: the old node wrote ${lastAt - movedAt} ms after the volume had moved`);
    expectThat(["EIO", "EROFS"].includes(refusal?.code ?? ""), `the stale writer has failed: ${refusal?.message}`);
  };
}
