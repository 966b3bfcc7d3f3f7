const FIRST_BYTES = 4096;
const ENCODER = new TextEncoder();

/** Writes protobuf back to front, so that a nested message's length is known when its header is written. */
export class BackwardWriter {
  private buffer = new Uint8Array(FIRST_BYTES);
  private start = FIRST_BYTES;

  get length(): number {
    return this.buffer.length - this.start;
  }

  /** Returns the written bytes without copying them. */
  finish(): Uint8Array {
    return this.buffer.subarray(this.start);
  }

  raw(bytes: Uint8Array): void {
    if (bytes.length > this.start) this.grow(bytes.length);
    this.start -= bytes.length;
    this.buffer.set(bytes, this.start);
  }

  /** Writes a varint. Negative values are encoded as 64-bit two's complement, as in Go. */
  varint(value: number): void {
    const bytes: number[] = [];
    let rest = value < 0 ? BigInt.asUintN(64, BigInt(value)) : BigInt(value);
    for (; rest > 0x7fn; rest >>= 7n) bytes.push(Number(rest & 0x7fn) | 0x80);
    bytes.push(Number(rest));
    this.raw(Uint8Array.from(bytes));
  }

  integerField(number: number, value: number): void {
    this.varint(value);
    this.varint(number * 8);
  }

  doubleField(number: number, value: number): void {
    const bytes = new Uint8Array(8);
    new DataView(bytes.buffer).setFloat64(0, value, true);
    this.raw(bytes);
    this.varint(number * 8 + 1);
  }

  bytesField(number: number, value: Uint8Array | string): void {
    this.nested(number, () => this.raw(typeof value === "string" ? ENCODER.encode(value) : value));
  }

  /** Writes a length-delimited field. The `content` callback writes its payload. */
  nested(number: number, content: () => void): void {
    const end = this.length;
    content();
    this.varint(this.length - end);
    this.varint(number * 8 + 2);
  }

  private grow(least: number): void {
    const grown = new Uint8Array(Math.max(this.buffer.length * 2, this.length + least));
    const start = grown.length - this.length;
    grown.set(this.finish(), start);
    this.buffer = grown;
    this.start = start;
  }
}
