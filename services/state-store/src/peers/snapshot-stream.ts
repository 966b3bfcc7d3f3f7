import { once } from "node:events";
import type { Hello } from "@trireme/proto/trireme/raft/v1/raft";
import type { SnapMessage } from "@trireme/raft";
import type { MemberInfo } from "@trireme/mvcc";
import { filePieces } from "../snapshot/snapshot-file.ts";
import type { TlsFiles } from "../tls.ts";
import { peerAddressOf } from "./cluster.ts";
import { toWire } from "./codec.ts";
import { peerClient } from "./link.ts";

/** Timeout for sending a snapshot, enough for 1 GiB at 2 MB/s. Keepalive pings detect a lost peer much sooner. */
const SEND_TIMEOUT_MS = 600_000;

/**
 * Streams a snapshot file to a member over a separate connection. Resolves when the file is durable on the receiver.
 */
export async function sendSnapshot(options: {
  readonly member: MemberInfo;
  readonly hello: Hello;
  readonly tls: TlsFiles;
  readonly message: SnapMessage;
  readonly file: string;
}): Promise<void> {
  const { member, hello, message } = options;
  const client = peerClient(peerAddressOf(member), member.name, options.tls);
  try {
    let settle: (error: Error | null) => void = () => undefined;
    const completed = new Promise<void>((resolve, reject) => {
      settle = (error) => (error === null ? resolve() : reject(error));
    });
    // Handled below; prevents an unhandled rejection until then.
    completed.catch(() => undefined);
    const failed = new AbortController();
    const stream = client.sendSnapshot({ deadline: Date.now() + SEND_TIMEOUT_MS }, (error) => {
      settle(error);
      failed.abort();
    });
    stream.on("error", settle);
    let first = true;
    for await (const data of filePieces(options.file)) {
      if (failed.signal.aborted) break;
      const piece = first ? { hello, message: toWire(message), data } : { hello: undefined, message: undefined, data };
      first = false;
      if (!stream.write(piece)) {
        await Promise.race([once(stream, "drain"), completed]);
      }
    }
    stream.end();
    await completed;
  } finally {
    client.close();
  }
}
