import { existsSync } from "node:fs";
import { relative } from "node:path";
import { type KubeObject, PERSISTENTVOLUMECLAIMS, PODS, type Pod } from "@trireme/api";
import type { WatchRule } from "@trireme/compose";
import { VOLUME_ANNOTATIONS } from "@trireme/contracts";
import { shownPlace } from "../../shared/compose/read.ts";
import { cliError } from "../../shared/errors/problem.ts";
import { follow } from "../../kubectl/objects/follow.ts";
import { printLine } from "../../kubectl/objects/output.ts";
import { watchFiles } from "./files.ts";
import { ServiceWatch, type WatchContext } from "./service.ts";

export interface WatchOptions extends Omit<WatchContext, "pods" | "isMounted"> {
  readonly namespace: string;
  /** Runs once the files are watched, so that a change during the first build is not lost. */
  readonly prepare: () => Promise<void>;
}

/** Applies the rules to the running project until the signal aborts. */
export async function watchProject(rules: readonly WatchRule[], options: WatchOptions): Promise<void> {
  const { client, namespace, signal } = options;
  const pods = new Map<string | undefined, Pod>();
  const folders: string[] = [];
  const isMounted = ({ isBound, path }: WatchRule): boolean =>
    isBound && folders.some((folder) => `${path}/`.startsWith(`${folder}/`));
  const context = { ...options, isMounted, pods: () => [...pods.values()] };
  const services = new Map(
    [...Map.groupBy(rules, ({ service }) => service)].map(([name, own]) => [
      name,
      new ServiceWatch(name, own, context),
    ]),
  );
  const failure = Promise.withResolvers<never>();
  let isReady = false;
  for (const rule of rules) {
    if (!existsSync(rule.path)) {
      throw cliError("file-not-found", `${rule.path}: no such file or folder`, { place: shownPlace(rule.place) });
    }
    const service = services.get(rule.service)!;
    const onChange = (path: string): void => {
      service.record(rule, path);
      if (isReady) void service.wake();
    };
    const found = watchFiles(rule, { onChange, onError: failure.reject, signal });
    for (const path of rule.initialSync && rule.target !== undefined ? found : []) service.record(rule, path);
  }
  await Promise.race([options.prepare(), failure.promise]);
  const claims = await client.resource<KubeObject>(PERSISTENTVOLUMECLAIMS, namespace).list();
  folders.push(...claims.items.flatMap(({ metadata }) => metadata.annotations?.[VOLUME_ANNOTATIONS.folder] ?? []));
  const wakeAll = () => Promise.all([...services.values()].map((service) => service.wake()));
  const following = follow(client.resource<Pod>(PODS, namespace), { signal }, (changed, deleted) => {
    for (const pod of changed) pods.set(pod.metadata.uid, pod);
    for (const pod of deleted) pods.delete(pod.metadata.uid);
    for (const { service, action, path } of isReady ? [] : rules)
      printLine(`${service}: watching ${relative(".", path) || "."} (${action})`);
    isReady = true;
    void wakeAll();
  });
  await Promise.race([following, failure.promise]);
}
