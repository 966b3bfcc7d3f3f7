/** An input is the size of the chunks, and then the bytes that both the client and the runtime send. */
import assert from "node:assert/strict";
import { SpdyClient } from "../../../services/apiserver/src/egress/spdy-client.ts";
import { SpdyStatus } from "../../../services/apiserver/src/http/streams/spdy-status.ts";

const writer = new SpdyClient();
const { stream, bytes } = writer.open({ streamtype: "error" });

export const seeds = [Buffer.concat([Buffer.of(7), bytes, writer.data(stream, Buffer.from("a"), true)])];

export function run(data: Buffer): void {
  const client = new SpdyClient();
  const status = new SpdyStatus(4);
  const size = data[0] || data.length;
  let forwarded = 1;
  for (let at = 1; at < data.length; at += size) {
    const chunk = data.subarray(at, at + size);
    status.client(chunk);
    const frames = status.runtime(chunk);
    assert(frames.equals(data.subarray(forwarded, (forwarded += frames.length))), "the stream was changed");
    try {
      client.push(chunk);
    } catch (thrown) {
      if (!String(thrown).endsWith("exceeds the limit")) throw thrown;
      break;
    }
  }
  status.failure("broken");
}
