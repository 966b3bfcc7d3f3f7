import type { ClientRequest } from "node:http";
import { TriremeError } from "@trireme/base";

/**
 * Makes a request to an untrusted server fail at the status 101. Node otherwise closes it without a response or an
 * error, and cancels its timeout and its signal, so the caller waits forever.
 */
export function rejectUpgrade(request: ClientRequest): void {
  request.once("upgrade", (_, socket) => {
    socket.destroy();
    request.emit("error", new TriremeError("BadGateway", "the server switched protocols without an upgrade request"));
  });
}
