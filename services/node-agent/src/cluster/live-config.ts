import { existsSync, readFileSync } from "node:fs";
import type { ConfigMap } from "@trireme/api";
import { StateFile } from "@trireme/system";
import type { Logger } from "@trireme/telemetry";
import type { ConfigWatcher, WatchedConfig } from "./config-watch.ts";

export interface LiveConfigOptions<T> {
  readonly watcher: ConfigWatcher;
  readonly configMap: { readonly namespace: string; readonly name: string };
  /** Parses the ConfigMap's data. Must tolerate missing or malformed data. */
  readonly parse: (data: ConfigMap["data"]) => T;
  /** File that caches the ConfigMap's data, so that the agent can start while no apiserver is available. */
  readonly file: string;
  readonly log: Logger;
}

/** Watches a ConfigMap that all agents read. */
export class LiveConfig<T> {
  private readonly options: LiveConfigOptions<T>;
  private value: T;
  private watch: WatchedConfig | undefined;
  private readonly listeners: (() => void)[] = [];
  /** Resolves once an apiserver has returned the ConfigMap. */
  readonly synced: Promise<void>;
  private onSynced: () => void = () => undefined;

  constructor(options: LiveConfigOptions<T>) {
    this.options = options;
    this.value = options.parse(readCached(options));
    this.synced = new Promise((resolve) => (this.onSynced = resolve));
  }

  get current(): T {
    return this.value;
  }

  /** Calls the listener after each change. */
  onChange(listener: () => void): void {
    this.listeners.push(listener);
  }

  start(): void {
    const { configMap, file, log, parse, watcher } = this.options;
    const { name, namespace } = configMap;
    const cache = new StateFile(file);
    this.watch = watcher.watch({ kind: "ConfigMap", name }, namespace, () => {
      const entries = [...(this.watch?.data ?? [])].map(([key, value]) => [key, Buffer.from(value).toString()]);
      const data = Object.fromEntries(entries) as Record<string, string>;
      cache.save(JSON.stringify(data)).catch((err: unknown) => log.warn("failed to cache config", { file, err }));
      this.value = parse(data);
      for (const listener of this.listeners) listener();
      this.onSynced();
    });
  }

  stop(): void {
    this.watch?.stop();
  }
}

/** Returns the data in a cache file, or undefined if the file is missing or damaged. */
export function readCached({ file, log }: { file: string; log: Logger }): Record<string, string> | undefined {
  if (!existsSync(file)) return undefined;
  try {
    return JSON.parse(readFileSync(file, "utf8")) as Record<string, string>;
  } catch (err) {
    // The cache file was only partially written. Wait for the data from the API instead.
    log.warn("failed to read cached configuration", { file, err });
    return undefined;
  }
}
