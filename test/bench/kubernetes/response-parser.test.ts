import { expect, it } from "vitest";
import { ResponseParser } from "./response-parser.ts";

it.each([
  ["a length", "HTTP/1.1 201 Created\r\nContent-Length: 4\r\nDate: x\r\n\r\na\r\nb", "201:a\r\nb."],
  ["no body", "HTTP/1.1 200 OK\r\ncontent-length: 0\r\n\r\n", "200:."],
  [
    "chunks",
    "HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n2\r\na\n\r\na\r\n0123456789\r\n0\r\n\r\n",
    "200:a\n0123456789.",
  ],
])("parses a response with %s, wherever it is split", (_, response, expected) => {
  for (let at = 0; at <= response.length; at++) {
    let seen = "";
    const parser = new ResponseParser({
      onStatus: (status) => (seen += `${status}:`),
      onBody: (bytes) => (seen += bytes.toString()),
      onEnd: () => (seen += "."),
    });
    for (const part of [response.slice(0, at), response.slice(at)]) parser.push(Buffer.from(part));
    expect(seen).toBe(expected);
  }
});
