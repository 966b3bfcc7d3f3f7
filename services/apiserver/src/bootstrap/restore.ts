import { STORAGECLASSES } from "@trireme/api";
import { type Clock, backoffDelay } from "@trireme/base";
import type { Logger } from "@trireme/telemetry";
import { pathOf } from "../storage/keys.ts";
import { type DefaultsOptions, createOnce, defaultObjects } from "./bootstrap.ts";

/** The first delay leaves time for a client that replaces an object by deleting it, as `kubectl replace --force` does. */
const BACKOFF = { baseMs: 1000, maxMs: 60_000 };

/**
 * Creates the built-in classes, roles and Service again after a deletion, and changes none that exists. Runs on every
 * server. Returns the stop function.
 */
export function restoreDefaults(options: DefaultsOptions, clock: Clock, log: Logger): () => void {
  let cancel: (() => void) | undefined;
  let isStopped = false;
  const request = (retries = 0): void => {
    if (isStopped) return;
    cancel ??= clock.after(backoffDelay(BACKOFF, retries), () => {
      cancel = undefined;
      const created = defaultObjects(options).map(([resource, object]) =>
        createOnce(options, resource, object.metadata.namespace, object),
      );
      Promise.all(created).catch((err: unknown) => {
        log.warn("failed to restore default objects, retrying", { err });
        request(retries + 1);
      });
    });
  };
  const stops = [...Map.groupBy(defaultObjects(options), ([resource]) => resource)].map(([resource, objects]) => {
    const paths = new Set(objects.map(([, { metadata }]) => pathOf(metadata.namespace, metadata.name!)));
    return options.cache.subscribe(resource, {
      onEvent({ current, path }) {
        // An update can hand `local-path` to another provisioner.
        if (resource.kind === STORAGECLASSES.kind || (current === undefined && paths.has(path))) request();
      },
      onReset: () => request(),
    });
  });
  return () => {
    isStopped = true;
    cancel?.();
    for (const stop of stops) stop();
  };
}
