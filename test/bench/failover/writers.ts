import { randomUUID } from "node:crypto";
import { constants, open } from "node:fs/promises";
import { sleep } from "@trireme/base";
import { kubectl } from "../../e2e/cluster.ts";
import { fetchText, openLoop } from "../../e2e/http.ts";
import { expectThat, within } from "../../e2e/process.ts";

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

  constructor(url: string) {
    this.#url = url;
    const article = (title: string): string => JSON.stringify({ title, author: "bench", body: title });
    this.#loops = [
      openLoop(4, () => this.#post("articles", this.rows, article), 80),
      openLoop(2, () => this.#post("uploads", this.uploads, String), 1),
    ];
  }

  async #post(path: string, writes: Write[], bodyOf: (text: string) => string): Promise<void> {
    const [text, sentAt] = [randomUUID(), Date.now()];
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

  /** Throws if an acknowledged row, or an upload since that time, is lost. */
  async verify(since = 0): Promise<void> {
    const rows = [...this.rows];
    const psql = ["/usr/lib/postgresql/15/bin/psql", "-h", "/run/postgresql", "-U", "postgres", "blog", "-Atc"];
    const stored = await kubectl("exec", "-n", "blog", "postgres-0", "--", ...psql, "select title from articles");
    const lost = rows.filter(({ text }) => !stored.includes(text));
    for (const upload of this.uploads.filter(({ doneAt }) => doneAt >= since)) {
      if ((await fetchText(new URL(upload.url, this.#url).href)) !== upload.text) lost.push(upload);
    }
    expectThat(lost.length === 0, `${lost.length} writes are lost, first ${JSON.stringify(lost[0])}`);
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
