// Parses HTTP/1.1 responses that have a Content-Length or chunks (RFC 9112), which both APIs always send.

export const NEWLINE = 0x0a;

export interface ResponseHandler {
  onStatus(status: number): void;
  onBody(bytes: Buffer): void;
  onEnd(): void;
}

/** Parses one response. */
export class ResponseParser {
  private readonly handler: ResponseHandler;
  /** The kind of the next line. */
  private expected: "status" | "header" | "chunk size" | "trailer" = "status";
  private line = "";
  private isChunked = false;
  private contentLength = 0;
  /** Bytes of the body that precede the next line. */
  private remaining = 0;

  constructor(handler: ResponseHandler) {
    this.handler = handler;
  }

  push(data: Buffer): void {
    for (let at = 0; at < data.length;) {
      if (this.remaining > 0) {
        const bytes = data.subarray(at, at + this.remaining);
        at += bytes.length;
        this.remaining -= bytes.length;
        this.handler.onBody(bytes);
        if (this.remaining === 0 && !this.isChunked) this.handler.onEnd();
        continue;
      }
      const end = data.indexOf(NEWLINE, at);
      this.line += data.toString("latin1", at, end < 0 ? data.length : end);
      if (end < 0) return;
      at = end + 1;
      this.onLine(this.line.trimEnd());
      this.line = "";
    }
  }

  private onLine(line: string): void {
    if (this.expected === "status") {
      this.expected = "header";
      this.handler.onStatus(Number(line.split(" ")[1]));
    } else if (this.expected === "header") {
      this.onHeader(line.toLowerCase());
    } else if (this.expected === "trailer") {
      if (line === "") this.handler.onEnd();
    } else if (line !== "") {
      this.remaining = Number.parseInt(line, 16);
      if (this.remaining === 0) this.expected = "trailer";
    }
  }

  private onHeader(line: string): void {
    if (line.startsWith("content-length:")) this.contentLength = Number(line.split(":")[1]);
    else if (line.startsWith("transfer-encoding:")) this.isChunked = true;
    else if (line !== "") return;
    else if (this.isChunked) this.expected = "chunk size";
    else if (this.contentLength > 0) this.remaining = this.contentLength;
    else this.handler.onEnd();
  }
}
