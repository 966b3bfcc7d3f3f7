import { Tokenizer, type TokenizerCallbacks } from "htmlparser2";

/** URL-valued attributes of each element, from the attribute indexes of the HTML standard and HTML 4. */
const URL_ATTRIBUTES: ReadonlyMap<string, readonly string[]> = new Map([
  ["a", ["href"]],
  ["area", ["href"]],
  ["audio", ["src"]],
  ["base", ["href"]],
  ["blockquote", ["cite"]],
  ["body", ["background"]],
  ["button", ["formaction"]],
  ["del", ["cite"]],
  ["embed", ["src"]],
  ["form", ["action"]],
  ["frame", ["longdesc", "src"]],
  ["html", ["manifest"]],
  ["iframe", ["longdesc", "src"]],
  ["img", ["longdesc", "src", "usemap"]],
  ["input", ["formaction", "src", "usemap"]],
  ["ins", ["cite"]],
  ["link", ["href"]],
  ["object", ["codebase", "data", "usemap"]],
  ["q", ["cite"]],
  ["script", ["src"]],
  ["source", ["src"]],
  ["track", ["src"]],
  ["video", ["poster", "src"]],
]);

/** Length of the longest element or attribute name in {@link URL_ATTRIBUTES}. */
const MAX_NAME = 10;

/**
 * Rewrites absolute paths in HTML links to go through the proxy, unless they already start with its prefix. Handles
 * chunks of any size in linear time and holds back at most the length of the prefix.
 *
 * Input is decoded as Latin-1, which preserves every byte and works for any ASCII-compatible encoding.
 */
export class HtmlLinks {
  private readonly prefix: string;
  private readonly tokenizer: Tokenizer;
  /** The buffered tail of the input. */
  private text = "";
  /** Offset of `text` in the document. Token offsets are also relative to the document. */
  private start = 0;
  /** Document offset up to which output has been emitted. */
  private returned = 0;
  private element = "";
  private isUrl = false;
  /** Position of a URL that is still too short to compare with the prefix. */
  private url: number | undefined;
  private insertions: number[] = [];

  constructor(prefix: string) {
    this.prefix = prefix;
    const ignore = (): void => undefined;
    const callbacks: TokenizerCallbacks = {
      onattribdata: (start) => this.data(start),
      onattribend: (_quote, end) => this.decide(end),
      onattribentity: ignore,
      onattribname: (start, end) => {
        this.isUrl = URL_ATTRIBUTES.get(this.element)?.includes(this.name(start, end)) ?? false;
      },
      oncdata: ignore,
      onclosetag: ignore,
      oncomment: ignore,
      ondeclaration: ignore,
      onend: ignore,
      onopentagend: ignore,
      onopentagname: (start, end) => (this.element = this.name(start, end)),
      onprocessinginstruction: ignore,
      onselfclosingtag: ignore,
      ontext: ignore,
      ontextentity: ignore,
    };
    this.tokenizer = new Tokenizer({ decodeEntities: false }, callbacks);
  }

  /** Consumes the next chunk and returns the rewritten output that is ready to send. */
  write(chunk: Buffer): Buffer {
    const text = chunk.toString("latin1");
    this.text += text;
    this.tokenizer.write(text);
    const end = this.start + this.text.length;
    if (this.url !== undefined && end - this.url > this.prefix.length) this.decide(end);
    return this.take(this.url ?? end);
  }

  /** Flushes the remaining buffered output. */
  end(): Buffer {
    return this.take(this.start + this.text.length);
  }

  private data(start: number): void {
    if (this.isUrl) this.url = start;
    this.isUrl = false;
  }

  /** Decides whether the pending URL needs the prefix. `end` is the end of the URL as received so far. */
  private decide(end: number): void {
    if (this.url === undefined) return;
    const url = this.text.slice(this.url - this.start, Math.min(end, this.url + this.prefix.length + 1) - this.start);
    if (/^\/(?!\/)/.test(url) && !url.startsWith(this.prefix)) this.insertions.push(this.url);
    this.url = undefined;
  }

  private name(start: number, end: number): string {
    return end - start > MAX_NAME ? "" : this.text.slice(start - this.start, end - this.start).toLowerCase();
  }

  private take(end: number): Buffer {
    const pieces: string[] = [];
    for (const at of [...this.insertions, end]) {
      pieces.push(this.text.slice(this.returned - this.start, at - this.start));
      this.returned = at;
    }
    this.insertions = [];
    // The name of an element or attribute may continue in the next chunk.
    const kept = Math.max(this.start, end - MAX_NAME);
    this.text = this.text.slice(kept - this.start);
    this.start = kept;
    return Buffer.from(pieces.join(this.prefix), "latin1");
  }
}
