import { CONFIGMAPS, type ConfigMap, SECRETS, type Secret } from "@trireme/api";
import type { Clock } from "@trireme/base";
import type { ApiClient } from "@trireme/client";
import { createInformer, listWatchOf } from "@trireme/controller";
import { FILES_CHECKSUM } from "@trireme/contracts";
import type { Logger } from "@trireme/telemetry";
import type { KeyValues } from "../model/spec/environment.ts";
import { configMapData, secretData } from "./config-source.ts";

/** A reference to a ConfigMap or Secret. */
export interface ConfigRef {
  readonly kind: "ConfigMap" | "Secret";
  readonly name: string;
}

/** A ConfigMap or Secret that is being watched. */
export interface WatchedConfig {
  readonly hasSynced: boolean;
  /** Undefined if the object does not exist. */
  readonly data: KeyValues | undefined;
  /** The annotation `FILES_CHECKSUM`. */
  readonly checksum?: string | undefined;
  stop(): void;
}

/** Watches individual ConfigMaps and Secrets. */
export interface ConfigWatcher {
  /** Calls `onChange` after the first list and after each change. */
  watch(need: ConfigRef, namespace: string, onChange: () => void): WatchedConfig;
}

/** Watches objects with one API watch each. Stops watching an object once it is immutable. */
export class ApiConfigWatcher implements ConfigWatcher {
  private readonly client: ApiClient;
  private readonly clock: Clock;
  private readonly log: Logger;

  constructor(client: ApiClient, clock: Clock, log: Logger) {
    this.client = client;
    this.clock = clock;
    this.log = log;
  }

  watch({ kind, name }: ConfigRef, namespace: string, onChange: () => void): WatchedConfig {
    const resource = kind === "Secret" ? SECRETS : CONFIGMAPS;
    const informer = createInformer<ConfigMap | Secret>({
      name: resource.resource,
      listWatch: listWatchOf(this.client, resource, namespace),
      fieldSelector: `metadata.name=${name}`,
      matches: ({ metadata }) => metadata.name === name && metadata.namespace === namespace,
      clock: this.clock,
      log: this.log,
    });
    let data: KeyValues | undefined;
    let hasSynced = false;
    const unsubscribe = informer.onChange(({ type, object }) => {
      data = type === "deleted" ? undefined : kind === "Secret" ? secretData(object) : configMapData(object);
      if (type !== "deleted" && object.immutable === true && hasSynced) informer.stop();
      if (hasSynced) onChange();
    });
    informer.start();
    void informer.synced.then(() => {
      hasSynced = true;
      if (informer.get(namespace, name)?.immutable === true) informer.stop();
      onChange();
    });
    return {
      get hasSynced() {
        return hasSynced;
      },
      get data() {
        return data;
      },
      get checksum() {
        return informer.get(namespace, name)?.metadata.annotations?.[FILES_CHECKSUM];
      },
      stop() {
        unsubscribe();
        informer.stop();
      },
    };
  }
}
