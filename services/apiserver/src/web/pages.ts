import { readFile, readdir } from "node:fs/promises";
import type { ServerResponse } from "node:http";
import { extname, join } from "node:path";
import { fileURLToPath } from "node:url";
import { promisify } from "node:util";
import { brotliCompress, constants, gzip } from "node:zlib";
import { type Clock, hasCode, ignoring, ownValue } from "@trireme/base";
import { UI_PATH } from "@trireme/contracts";
import { type Exchange, acceptsEncoding, sendBytes } from "../http/exchange.ts";
import { type Route, get } from "../http/routes.ts";
import { sharedRead } from "./shared-read.ts";

const ASSETS_PATH = `${UI_PATH}/assets/`;

/** Minimum time between reads of the folder. An upgrade may replace it while the server runs. */
const RELOAD_MS = 1000;

/** Longer than the timeout of other unauthenticated requests: a script takes that long on a slow link. */
const DOWNLOAD_TIMEOUT_MS = 60_000;

/** Inline styles are allowed because the terminal and the editor inject theirs. */
const CONTENT_SECURITY_POLICY = [
  "default-src 'none'",
  "script-src 'self'",
  "style-src 'self' 'unsafe-inline'",
  "img-src 'self' data:",
  "font-src 'self'",
  "connect-src 'self'",
  "frame-ancestors 'none'",
  "base-uri 'none'",
  "form-action 'none'",
].join("; ");

const HEADERS = {
  "content-security-policy": CONTENT_SECURITY_POLICY,
  "x-content-type-options": "nosniff",
  "referrer-policy": "no-referrer",
  "cross-origin-opener-policy": "same-origin",
  "cross-origin-resource-policy": "same-origin",
};

const TEXT = "text/plain; charset=utf-8";

const ASSET_TYPES: Readonly<Record<string, string>> = {
  ".js": "text/javascript; charset=utf-8",
  ".css": "text/css; charset=utf-8",
  ".svg": "image/svg+xml",
  ".woff2": "font/woff2",
};

/** These run on the thread pool. Brotli's default quality would take seconds per megabyte. */
const ENCODERS = {
  br: (bytes: Buffer) => promisify(brotliCompress)(bytes, { params: { [constants.BROTLI_PARAM_QUALITY]: 9 } }),
  gzip: (bytes: Buffer) => promisify(gzip)(bytes),
  identity: (bytes: Buffer) => Promise.resolve(bytes),
};

type Encoding = keyof typeof ENCODERS;

interface Folder {
  readonly index: Buffer;
  /** The encodings of each asset that have been requested, by name. A name contains the hash of its content. */
  readonly assets: ReadonlyMap<string, Map<Encoding, Promise<Buffer>>>;
}

/** Serves the files of the web interface. Nothing is read before the first request. */
export class Pages {
  private readonly dir: string;
  private readonly folder: () => Promise<Folder | undefined>;

  constructor(clock: Clock, dir = defaultDir()) {
    this.dir = dir;
    let last: Folder | undefined;
    this.folder = sharedRead(clock, RELOAD_MS, async () => (last = await ignoring("ENOENT", readFolder(dir, last))));
  }

  /** Returns the route of a path, if it is one of the web interface. */
  find(path: string): Route | undefined {
    // Browsers request this path by themselves. Without a route, each visit would be audited as a refusal.
    if (path === "/favicon.ico") return get(path, "public", ({ response }) => sendBytes(response, 204, ""));
    if (path !== UI_PATH && !path.startsWith(`${UI_PATH}/`)) return undefined;
    return { ...get(path, "public", (exchange) => this.serve(exchange)), timeoutMs: DOWNLOAD_TIMEOUT_MS };
  }

  /** Sends 404 itself: a thrown error would count as a rejected credential of the connection. */
  private async serve({ path, request, response }: Exchange): Promise<void> {
    const folder = await this.folder();
    if (folder === undefined) return sendBytes(response, 404, "This server has no web interface.\n", TEXT, HEADERS);
    if (!path.startsWith(ASSETS_PATH))
      return sendBytes(response, 200, folder.index, "text/html; charset=utf-8", HEADERS);
    const name = path.slice(ASSETS_PATH.length);
    const encoded = folder.assets.get(name);
    const type = ownValue(ASSET_TYPES, extname(name));
    if (encoded === undefined || type === undefined) return sendBytes(response, 404, "No such file.\n", TEXT, HEADERS);
    const offered = type.startsWith("font/") ? [] : (["br", "gzip"] as const);
    const encoding = offered.find((one) => acceptsEncoding(request, one)) ?? "identity";
    const pending = encoded.get(encoding) ?? readFile(join(this.dir, "assets", name)).then(ENCODERS[encoding]);
    encoded.set(encoding, pending);
    const bytes = await pending.catch((thrown: unknown) => {
      encoded.delete(encoding);
      if (!hasCode(thrown, "ENOENT")) throw thrown;
    });
    if (bytes === undefined) return sendBytes(response, 404, "No such file.\n", TEXT, HEADERS);
    (response as ServerResponse).writeHead(200, {
      ...HEADERS,
      "content-type": type,
      "content-length": bytes.length,
      "cache-control": "public, max-age=31536000, immutable",
      vary: "Accept-Encoding",
      ...(encoding === "identity" ? {} : { "content-encoding": encoding }),
    });
    // All responses share the buffer, so a slow client holds no copy.
    response.end(bytes);
  }
}

async function readFolder(dir: string, previous: Folder | undefined): Promise<Folder> {
  const index = await readFile(join(dir, "index.html"));
  const names = await readdir(join(dir, "assets"));
  return { index, assets: new Map(names.map((name) => [name, previous?.assets.get(name) ?? new Map()])) };
}

/** Returns the folder beside the bundle, or that of the checkout when running from source. */
function defaultDir(): string {
  return fileURLToPath(new URL(import.meta.url.endsWith(".ts") ? "../../../../.build/ui" : "./ui", import.meta.url));
}
