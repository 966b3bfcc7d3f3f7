import { Worker } from "node:worker_threads";
import { TriremeError, parseJson } from "@trireme/base";
import { Shares } from "@trireme/overload";
import { type User, flowOf } from "../request/user.ts";
import type { YamlDocument } from "./read-documents.ts";

/** Parse timeout. Parsing 1 MB takes one to two seconds, or ten times as long on a busy machine. */
const TIMEOUT_MS = 30_000;
/** Heap limit of the thread. The syntax tree of the largest request takes about 200 MB. */
const MAX_HEAP_MB = 512;
const MAX_WAITING_PER_USER = 4;
/** Idle timeout of the worker thread. It uses 20 MB and is rarely needed, since nearly all clients send JSON. */
const IDLE_MS = 10_000;

type Result = { readonly json: string } | { readonly problem: string };

/**
 * Parses YAML on a worker thread, since the parser reads less than 1 MB/s and would block the server. Users are served
 * round-robin.
 */
export class YamlThread {
  private worker: Worker | undefined;
  private readonly turns = new Shares({ total: 1, waiting: MAX_WAITING_PER_USER });
  private idle: NodeJS.Timeout | undefined;

  /** Parses all documents. Throws BadRequest for invalid YAML, or TooManyRequests if the user's queue is full. */
  async parse(text: string, user: User): Promise<YamlDocument[]> {
    const result = await this.turns.run(flowOf(user).key, () => this.send(text));
    if ("problem" in result) throw new TriremeError("BadRequest", `the body is not valid YAML: ${result.problem}`);
    return parseJson(result.json) as YamlDocument[];
  }

  private send(text: string): Promise<Result> {
    clearTimeout(this.idle);
    const worker = (this.worker ??= start());
    return new Promise((resolve, reject) => {
      const settle = (): void => {
        clearTimeout(timer);
        this.idle = setTimeout(() => this.stop(), IDLE_MS).unref();
        worker.off("message", onMessage);
        worker.off("error", onError);
      };
      const fail = (reason: string): void => {
        settle();
        this.stop();
        reject(new TriremeError("RequestEntityTooLarge", `the YAML body takes too much ${reason} to parse; send JSON`));
      };
      const onMessage = (result: Result): void => {
        settle();
        resolve(result);
      };
      const onError = (): void => fail("memory");
      const timer = setTimeout(() => fail("time"), TIMEOUT_MS);
      worker.on("message", onMessage);
      worker.on("error", onError);
      worker.postMessage(text);
    });
  }

  private stop(): void {
    void this.worker?.terminate();
    this.worker = undefined;
  }
}

/** Starts the worker from `main.ts` when running from source, or from `yaml.mjs` when bundled. */
function start(): Worker {
  const program = new URL(import.meta.url.endsWith(".ts") ? "./main.ts" : "./yaml.mjs", import.meta.url);
  const worker = new Worker(program, { execArgv: [], resourceLimits: { maxOldGenerationSizeMb: MAX_HEAP_MB } });
  // An error after the timeout must not crash the server.
  worker.on("error", () => undefined);
  worker.unref();
  return worker;
}

const thread = new YamlThread();

/** Parses YAML on the process-wide worker thread. */
export const parseYaml = (text: string, user: User): Promise<YamlDocument[]> => thread.parse(text, user);
