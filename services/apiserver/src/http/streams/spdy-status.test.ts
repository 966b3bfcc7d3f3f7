import { inLinearTime } from "@trireme/fixtures";
import { describe, expect, it } from "vitest";
import { SpdyStatus, versionOf } from "./spdy-status.ts";

function control(type: number, body: Buffer, flags = 0): Buffer {
  const head = Buffer.alloc(8);
  head.writeUInt16BE(0x8003, 0);
  head.writeUInt16BE(type, 2);
  head.writeUInt32BE(body.length, 4);
  head.writeUInt8(flags, 4);
  return Buffer.concat([head, body]);
}
function data(stream: number, text: string, flags = 0): Buffer {
  const head = Buffer.alloc(8);
  head.writeUInt32BE(stream, 0);
  head.writeUInt32BE(text.length, 4);
  head.writeUInt8(flags, 4);
  return Buffer.concat([head, Buffer.from(text)]);
}
const streamBody = (id: number): Buffer => Buffer.concat([Buffer.from([0, 0, 0, id]), Buffer.alloc(20)]);
const SYN = (id: number): Buffer => control(1, streamBody(id));
const PING = control(6, Buffer.from([0, 0, 0, 9]));

function opened(version = 4): SpdyStatus {
  const status = new SpdyStatus(version);
  status.client(Buffer.concat([PING, SYN(1), SYN(3)]));
  return status;
}

describe("SpdyStatus", () => {
  it("holds a large frame that arrives byte by byte", () => {
    const status = opened();
    const frame = data(3, "a".repeat(1_000_000));
    const forwarded = inLinearTime(() => frame.reduce((sum, byte) => sum + status.runtime(Buffer.of(byte)).length, 0));
    expect(forwarded).toBe(frame.length);
  });

  it("forwards complete frames from any chunks", () => {
    const frames = Buffer.concat([control(2, streamBody(1)), data(3, "hello"), PING, data(3, "world")]);
    for (const size of [1, 3, 8, 1000]) {
      const status = opened();
      const out: Buffer[] = [];
      for (let at = 0; at < frames.length; at += size) out.push(status.runtime(frames.subarray(at, at + size)));
      expect(Buffer.concat(out).equals(frames)).toBe(true);
    }
    const status = opened();
    expect(status.runtime(Buffer.concat([PING, data(3, "half").subarray(0, 10)])).equals(PING)).toBe(true);
  });

  it("sends a failure once on the client's first stream, and ends that stream", () => {
    const status = opened();
    status.runtime(data(3, "output"));
    const frame = status.failure("gone")!;
    expect(frame.readUInt32BE(0)).toBe(1);
    expect(frame.readUInt8(4)).toBe(1);
    expect(frame.readUIntBE(5, 3)).toBe(frame.length - 8);
    expect(JSON.parse(frame.toString("utf8", 8))).toMatchObject({ status: "Failure", message: "gone", code: 500 });
    expect(status.failure("gone")).toBeUndefined();
    expect(opened(3).failure("gone")!.toString("utf8", 8)).toBe("gone");
  });

  it("sends nothing if the stream has ended or does not exist", () => {
    for (const last of [data(1, "{}"), data(1, "", 1), control(3, streamBody(1)), control(2, streamBody(1), 1)]) {
      const status = opened();
      status.runtime(last);
      expect(status.failure("gone")).toBeUndefined();
    }
    expect(new SpdyStatus(4).failure("gone")).toBeUndefined();
  });

  it("finds the first stream in chunks, and stops at an endless frame", () => {
    const status = new SpdyStatus(4);
    for (const byte of Buffer.concat([PING, SYN(7)])) status.client(Buffer.from([byte]));
    expect(status.failure("gone")!.readUInt32BE(0)).toBe(7);
    const endless = opened();
    const head = data(3, "");
    head.writeUIntBE(0xffffff, 5, 3);
    expect(endless.runtime(head)).toHaveLength(0);
    const piece = Buffer.alloc(1024 * 1024);
    expect(endless.runtime(piece)).toHaveLength(piece.length + 8);
    expect(endless.failure("gone")).toBeUndefined();
  });

  it("uses the version that the runtime has chosen", () => {
    const version = (value: string): number =>
      versionOf({ status: 101, message: "", headers: [{ name: "X-Stream-Protocol-Version", value }] });
    expect([version("v4.channel.k8s.io"), version("channel.k8s.io")]).toEqual([4, 1]);
  });
});
