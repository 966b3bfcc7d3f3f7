/**
 * The servers around the test laptop: `node laptop-servers.ts internet|loopback DIR`. Prints a line once they listen.
 * DIR contains tls.crt, tls.key and an unpacked OCI archive.
 */
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { type IncomingMessage, type ServerResponse, createServer } from "node:http";
import { createServer as createTlsServer } from "node:https";
import { type Server, connect } from "node:net";
import { LOGIN, LOOPBACK_PORT, PROXY_PORT, REGISTRY_ADDRESS } from "./laptop.ts";

const [role, dir] = process.argv.slice(2);

/** Docker's token service: repositories in `library/` are public, all others need the login. */
function serveToken(url: URL, request: IncomingMessage, response: ServerResponse): void {
  const repository = url.searchParams.get("scope")?.split(":")[1] ?? "";
  const { authorization } = request.headers;
  const isLoggedIn = authorization === `Basic ${btoa(`${LOGIN.username}:${LOGIN.password}`)}`;
  // Like Docker Hub, it has no OAuth endpoint for passwords.
  if (request.method !== "GET") response.writeHead(404).end();
  else if (authorization !== undefined && !isLoggedIn) response.writeHead(401).end();
  else response.end(JSON.stringify({ token: isLoggedIn || repository.startsWith("library/") ? repository : "none" }));
}

/** The pull side of the distribution API. Every repository contains the archive's first image. */
function serveRegistry(request: IncomingMessage, response: ServerResponse): void {
  const url = new URL(request.url ?? "/", "https://registry");
  if (url.pathname === "/token") return serveToken(url, request, response);
  const [, repository, kind, reference = ""] = /^\/v2\/(.+)\/(manifests|blobs)\/(.+)$/.exec(url.pathname) ?? [];
  if (request.headers.authorization !== `Bearer ${repository}`) {
    const realm = request.headers.host === "registry-1.docker.io" ? "auth.docker.io" : request.headers.host;
    const challenge = `Bearer realm="https://${realm}/token",service="registry",scope="repository:${repository}:pull"`;
    return void response.writeHead(401, { "WWW-Authenticate": challenge }).end();
  }
  const index = JSON.parse(readFileSync(`${dir}/index.json`, "utf8")) as { manifests: Record<string, string>[] };
  const manifest = index.manifests[0]!;
  const digest = kind === "manifests" ? manifest.digest! : reference;
  const body = readFileSync(`${dir}/blobs/${digest.replace(":", "/")}`);
  response.writeHead(200, {
    "Content-Type": kind === "manifests" ? manifest.mediaType! : "application/octet-stream",
    "Content-Length": body.length,
    "Docker-Content-Digest": digest,
  });
  response.end(body);
}

function internetServers(): Server[] {
  const tls = { cert: readFileSync(`${dir}/tls.crt`), key: readFileSync(`${dir}/tls.key`) };
  return [
    createTlsServer(tls, serveRegistry).listen(443, REGISTRY_ADDRESS),
    createServer(({ socket }, response) => response.end(`hello ${socket.remoteAddress}`)).listen(80, "0.0.0.0"),
  ];
}

/** A private service, and a proxy that connects every name to the registry. */
function loopbackServers(): Server[] {
  const proxy = createServer().on("connect", (_, client) => {
    const registry = connect(443, REGISTRY_ADDRESS, () => client.write("HTTP/1.1 200 OK\r\n\r\n"));
    client.on("error", () => registry.destroy()).pipe(registry);
    registry.on("error", () => client.destroy()).pipe(client);
  });
  const service = createServer((_, response) => response.end("private"));
  return [proxy.listen(PROXY_PORT, "127.0.0.1"), service.listen(LOOPBACK_PORT, "127.0.0.1")];
}

const servers = role === "internet" ? internetServers() : loopbackServers();
await Promise.all(servers.map((server) => once(server, "listening")));
process.stdout.write("listening\n");
