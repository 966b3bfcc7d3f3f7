import {
  CLUSTERROLEBINDINGS,
  CLUSTERROLES,
  INGRESSCLASSES,
  PRIORITYCLASSES,
  ROLEBINDINGS,
  ROLES,
  SERVICES,
  STORAGECLASSES,
} from "@trireme/api";
import type { Clock } from "@trireme/base";
import type { Logger } from "@trireme/telemetry";
import type { StoredEvent } from "../request/stored-object.ts";
import { type DefaultsOptions, ensureDefaults } from "./bootstrap.ts";
import { AUTOUPDATE } from "./default-roles.ts";

/** Leaves time for the create of a client that replaces an object by deleting it, as `kubectl replace --force` does. */
const DELAY_MS = 1000;

/** Restores the built-in classes, roles and Service after a deletion. Runs on every server. Returns the stop function. */
export function restoreDefaults(options: DefaultsOptions, clock: Clock, log: Logger): () => void {
  let cancel: (() => void) | undefined;
  let isStopped = false;
  const request = (): void => {
    if (isStopped) return;
    cancel ??= clock.after(DELAY_MS, () => {
      cancel = undefined;
      ensureDefaults(options).catch((err: unknown) => {
        log.warn("failed to restore default objects, retrying", { err });
        request();
      });
    });
  };
  const on = (resource: { group: string; resource: string }, matters: (event: StoredEvent) => boolean) =>
    options.cache.subscribe(resource, { onEvent: (event) => matters(event) && request(), onReset: request });
  const stops = [
    // An update can hand `local-path` to another provisioner.
    on(STORAGECLASSES, () => true),
    ...[INGRESSCLASSES, PRIORITYCLASSES].map((resource) => on(resource, ({ current }) => !current)),
    ...[CLUSTERROLES, CLUSTERROLEBINDINGS, ROLES, ROLEBINDINGS].map((resource) =>
      on(
        resource,
        ({ current, previous }) => !current && previous?.object.metadata.annotations?.[AUTOUPDATE] === "true",
      ),
    ),
    on(SERVICES, ({ current, path }) => !current && path === "default/kubernetes"),
  ];
  return () => {
    isStopped = true;
    cancel?.();
    for (const stop of stops) stop();
  };
}
