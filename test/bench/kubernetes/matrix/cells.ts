// The cells of the matrix for one kind and size: verbs, encodings and selectors.
import { constants } from "node:http2";
import { encodeProtobuf } from "@trireme/api-machinery";
import { type Client, until } from "../client.ts";
import type { Kind, SIZES } from "./objects.ts";
import type { Call, Operator } from "./operator.ts";

const PROTOBUF = "application/vnd.kubernetes.protobuf";
const as = (kind: string): string => `application/json;as=${kind};v=v1;g=meta.k8s.io`;
const INFORMERS = 50;
const WATCHERS = 10;
const NEWLINE = 10;

/** An operation that is repeated for a fixed time. It returns false if it cannot be repeated again. */
export interface Cell {
  readonly name: string;
  readonly clients: number;
  readonly run: () => Promise<false | void>;
}

/** The objects of one kind and size, in a namespace of their own. */
export class Collection {
  private readonly kind: Kind;
  private readonly size: (typeof SIZES)[number];
  private readonly content: object;
  private readonly operator: Operator;
  private readonly connect: () => Operator;
  private readonly admin: Client;
  private readonly namespace: string;
  private readonly path: string;
  /** The objects that the writes have added to the listed ones. */
  private readonly added: string[] = [];
  private count = 0;

  constructor(kind: Kind, size: (typeof SIZES)[number], admin: Client, connect: () => Operator) {
    this.kind = kind;
    this.size = size;
    this.content = kind.content(size.bytes);
    this.admin = admin;
    this.connect = connect;
    this.operator = connect();
    this.namespace = `${kind.resource}-${size.bytes}`;
    const group = kind.apiVersion === "v1" ? "api" : "apis";
    this.path = `/${group}/${kind.apiVersion}/namespaces/${this.namespace}/${kind.resource}`;
  }

  async fill(): Promise<void> {
    await this.admin.createNamespace(this.namespace);
    const indexes = Array.from({ length: this.size.listed }).keys();
    const loop = async (): Promise<void> => {
      for (const index of indexes) await this.apply(`listed-${index}`, { shard: String(index % 100) });
    };
    await Promise.all(Array.from({ length: this.size.clients }, loop));
  }

  async remove(): Promise<void> {
    await this.operator.send({ method: "DELETE", path: this.path });
    this.operator.close();
  }

  /** The reads come first, since the writes add objects. */
  cells(): Cell[] {
    return [...this.reads(), ...this.writes()].map((cell) => ({
      ...cell,
      name: `${cell.name}: ${this.kind.name} of ${this.size.name}`,
    }));
  }

  private reads(): Cell[] {
    const { operator, path, size } = this;
    const get = (name: string, accept: string): Cell => ({
      name: `get, ${name}`,
      clients: size.clients,
      run: () => operator.send({ path: `${path}/${this.nextListed()}`, accept }),
    });
    // With `resourceVersion=0`, Kubernetes lists from its cache whatever the version of etcd.
    const list = (name: string, query: string, call: Partial<Call> = {}, clients = 1): Cell => ({
      name: `list, ${name}`,
      clients,
      run: () => operator.send({ ...call, path: `${path}?resourceVersion=0&${query}` }),
    });
    const protobuf = [get("protobuf only", PROTOBUF), list("protobuf only", "", { accept: PROTOBUF })];
    return [
      get("JSON", "application/json"),
      list("JSON", ""),
      list("JSON without gzip", "", { withoutGzip: true }),
      list("protobuf or JSON", "", { accept: `${PROTOBUF},application/json` }),
      ...(this.kind.hasProtobuf ? protobuf : []),
      list("table", "", { accept: as("Table") }),
      list("metadata", "", { accept: as("PartialObjectMetadataList") }),
      list("by label", "labelSelector=shard%3D7", {}, size.clients),
      list("by name", "fieldSelector=metadata.name%3Dlisted-7", {}, size.clients),
      { name: "list, in five pages", clients: 1, run: () => this.listPages() },
      ...(size.bytes === 1000 ? [{ name: `start ${INFORMERS} informers`, clients: 1, run: () => this.inform() }] : []),
    ];
  }

  private writes(): Cell[] {
    const { operator, path } = this;
    const { clients } = this.size;
    const create = (name: string, contentType: string, encode: (object: object) => Uint8Array): Cell => {
      // The body is encoded once, since that would take as long as the request. Only the name is overwritten.
      const placeholder = "x".repeat(12);
      const template = Buffer.from(encode(this.objectOf(placeholder)));
      const run = async (): Promise<void> => {
        const body = Buffer.from(template);
        const added = String(this.count++).padStart(placeholder.length, "0");
        body.write(added, template.indexOf(placeholder));
        await operator.send({ method: "POST", path, contentType, body });
        this.added.push(added);
      };
      return { name: `create, ${name}`, clients, run };
    };
    const remove = async (): Promise<false | void> =>
      this.added.length > 0 && operator.send({ method: "DELETE", path: `${path}/${this.added.pop()}` });
    return [
      { name: "apply, unchanged", clients, run: () => this.apply("listed-0", { shard: "0" }) },
      { name: "apply, a label", clients, run: () => this.apply(this.nextListed(), { turn: String(this.count) }) },
      { name: "merge patch, a label", clients, run: () => this.patch() },
      { name: `${clients} patches to ${WATCHERS} watchers`, clients: 1, run: () => this.watchPatches(clients) },
      create("JSON", "application/json", json),
      ...(this.kind.hasProtobuf ? [create("protobuf", PROTOBUF, encodeProtobuf)] : []),
      { name: "delete", clients, run: remove },
    ];
  }

  private nextListed(): string {
    return `listed-${this.count++ % this.size.listed}`;
  }

  private objectOf(name: string, labels?: object): object {
    return { apiVersion: this.kind.apiVersion, kind: this.kind.name, metadata: { name, labels }, ...this.content };
  }

  private apply(name: string, labels: object): Promise<void> {
    const path = `${this.path}/${name}?fieldManager=bench`;
    const body = json(this.objectOf(name, labels));
    return this.operator.send({ method: "PATCH", path, contentType: "application/apply-patch+yaml", body });
  }

  private patch(): Promise<void> {
    const path = `${this.path}/${this.nextListed()}`;
    const body = json({ metadata: { labels: { patch: String(this.count) } } });
    return this.operator.send({ method: "PATCH", path, contentType: "application/merge-patch+json", body });
  }

  private async listPages(): Promise<void> {
    for (let token: string | undefined = ""; token !== undefined;) {
      const { body } = await this.operator.open({
        path: `${this.path}?limit=${this.size.listed / 5}&continue=${token}`,
      });
      const page = Buffer.concat(await body.toArray());
      // Kubernetes sorts the keys of a custom list, which puts its metadata last.
      const ends = `${page.subarray(0, 1000).toString()}${page.subarray(-1000).toString()}`;
      token = /"continue":"([^"]+)"/.exec(ends)?.[1];
    }
  }

  /** Each informer has its own connection. It lists from the cache, and then opens its watch. */
  private async inform(): Promise<void> {
    const version = await this.version();
    const start = async (): Promise<void> => {
      const operator = this.connect();
      await operator.send({ path: `${this.path}?resourceVersion=0` });
      await operator.open({ path: `${this.path}?watch=true&resourceVersion=${version}` });
      operator.close();
    };
    await Promise.all(Array.from({ length: INFORMERS }, start));
  }

  private async version(): Promise<string> {
    const list = `${this.path}?resourceVersion=0&fieldSelector=metadata.name%3Dnone`;
    return (await this.admin.call<{ metadata: { resourceVersion: string } }>("GET", list)).metadata.resourceVersion;
  }

  private async watchPatches(patches: number): Promise<void> {
    const path = `${this.path}?watch=true&resourceVersion=${await this.version()}`;
    const watches = await Promise.all(Array.from({ length: WATCHERS }, () => this.operator.open({ path })));
    let finished = 0;
    for (const { body } of watches) void linesOf(body, patches).then(() => finished++);
    for (let sent = 0; sent < patches; sent++) await this.patch();
    await until("all events", () => finished === WATCHERS, 1);
    for (const { stream } of watches) stream.close(constants.NGHTTP2_CANCEL);
  }
}

const json = (object: object): Buffer => Buffer.from(JSON.stringify(object));

/** Resolves after `count` lines, and discards the rest. */
function linesOf(body: NodeJS.ReadableStream, count: number): Promise<void> {
  let lines = 0;
  return new Promise((resolve) => {
    body.on("data", (chunk: Buffer) => {
      for (let at = chunk.indexOf(NEWLINE); at >= 0; at = chunk.indexOf(NEWLINE, at + 1)) lines++;
      if (lines >= count) resolve();
    });
  });
}
