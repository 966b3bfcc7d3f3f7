/** Request bodies and JSON responses of the agent's HTTPS server. */
import type { IncomingMessage, ServerResponse } from "node:http";
import { HTTP_STATUS, statusOf } from "@trireme/api";
import { TriremeError, errorFrom, readAtMost } from "@trireme/base";

const MAX_BODY_BYTES = 1024 * 1024;

export async function readBody(request: IncomingMessage): Promise<Buffer> {
  const message = `the body must not exceed ${MAX_BODY_BYTES} bytes`;
  return readAtMost(request, MAX_BODY_BYTES, () => new TriremeError("RequestEntityTooLarge", message));
}

export function sendJson(response: ServerResponse, body: object, status = 200): void {
  response.writeHead(status, { "content-type": "application/json" }).end(JSON.stringify(body));
}

export function sendError(response: ServerResponse, thrown: unknown): void {
  if (response.headersSent) return void response.destroy();
  // Close the connection, since the client may still be sending the request body.
  response.setHeader("connection", "close");
  sendJson(response, statusOf(thrown), HTTP_STATUS[errorFrom(thrown).code]);
}
