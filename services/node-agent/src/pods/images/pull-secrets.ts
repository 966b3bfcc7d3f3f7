import { existsSync, readFileSync } from "node:fs";
import { type Pod, SECRETS, type Secret } from "@trireme/api";
import { errorFrom, ignoring } from "@trireme/base";
import type { ApiClient } from "@trireme/client";
import type { Logger } from "@trireme/telemetry";
import type { PodEvents } from "../../model/lifecycle/messages.ts";
import { type Credentials, type PullCredential, fileCredentials, findCredentials, keyringEntries } from "./keyring.ts";

/** Reads a Secret. Returns undefined if it does not exist. */
export type SecretReader = (namespace: string, name: string) => Promise<Secret | undefined>;

/** Reads Secrets from the API. */
export function apiSecretReader(client: ApiClient): SecretReader {
  return async (namespace, name) => {
    return ignoring("NotFound", client.resource<Secret>(SECRETS, namespace).get(name));
  };
}

/** Returns the `imagePullSecrets` credentials that match an image. Emits an event if a Secret is unusable. */
export async function podCredentials(
  pod: Pod,
  image: string,
  read: SecretReader,
  events: PodEvents,
): Promise<readonly PullCredential[]> {
  const names = new Set((pod.spec.imagePullSecrets ?? []).flatMap(({ name }) => (name ? [name] : [])));
  const problems: string[] = [];
  const load = async (name: string) => {
    try {
      const secret = await read(pod.metadata.namespace ?? "default", name);
      const entries = secret && keyringEntries(secret);
      if (entries !== undefined) return entries;
      const reason = "must have the type kubernetes.io/dockerconfigjson or kubernetes.io/dockercfg, and valid JSON";
      problems.push(`${name}: ${secret === undefined ? "not found" : reason}`);
    } catch (error) {
      problems.push(`${name}: ${errorFrom(error).message}`);
    }
    return [];
  };
  const entries = (await Promise.all([...names].map(load))).flat();
  if (problems.length > 0) {
    const message = `Unable to retrieve some image pull secrets (${problems.join("; ")}); attempting to pull the image may not succeed.`;
    events.warning(pod, "FailedToRetrieveImagePullSecret", message);
  }
  return findCredentials(entries, image);
}

/** Returns the credentials for an image in the node's Docker config file. As in kubelet, all pods may use them. */
export function nodeCredentials(path: string, image: string, log: Logger): readonly Credentials[] {
  if (!existsSync(path)) return [];
  const found = fileCredentials(readFileSync(path, "utf8"), image);
  if (found === undefined) log.warn("ignoring malformed registry credentials", { path });
  return found ?? [];
}
