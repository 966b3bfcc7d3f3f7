/** Networks that a project shares with others, and fixed addresses. */
import { NETWORKS, NETWORK_LABEL } from "@trireme/contracts";
import { dnsLabel } from "../names.ts";
import { type Value, definitionOf } from "../value.ts";
import type { Context, Service } from "./context.ts";
import { isExternal } from "./stored-files.ts";

/** A service that is left out has no pod. */
type Attached = Pick<Service, "source"> & Partial<Pick<Service, "pod">>;

/** Returns the keys of a service's networks. */
export function networkKeys(source: Value): string[] {
  if (source.get("network_mode")?.text === "none") return [];
  const listed = source.entries("networks").map(([key]) => key);
  return listed.length === 0 ? ["default"] : listed;
}

/** Returns the networks of a service. The default network needs no definition. */
export function networksOf({ project: { root } }: Context, { source }: Attached): Map<string, Value | undefined> {
  const listed = new Map(source.entries("networks"));
  return new Map(
    networkKeys(source).map((name) => [
      name,
      name === "default" ? root.get("networks.default") : definitionOf(root, "networks", listed.get(name)!, name),
    ]),
  );
}

const ownerOf = ({ owners }: Context, service: Attached): Attached =>
  owners.find(({ pod }) => pod === service.pod) ?? service;

/** Whether a service has no network, or only internal ones. */
export function isInternal(context: Context, service: Service): boolean {
  return [...networksOf(context, ownerOf(context, service)).values()].every((one) => one?.isTrue("internal"));
}

/** Returns the names of the service's networks that are external, or that have a name for other projects to use. */
export function sharedNetworks(context: Context, service: Attached): string[] {
  const owner = ownerOf(context, service);
  return [...networksOf(context, owner)].flatMap(([key, definition]) => sharedName(key, definition) ?? []);
}

export function sharedName(key: string, definition: Value | undefined): string | undefined {
  const name = definition?.given("external.name") ?? definition?.given("name");
  return (name?.text ?? (definition && isExternal(definition) ? key : undefined))?.toLowerCase();
}

export function networkAnnotation(context: Context, service: Attached): Record<string, string> {
  const names = sharedNetworks(context, service);
  return names.length === 0 ? {} : { [NETWORKS]: names.join() };
}

/** Returns the label of the pods that have joined a network. */
export const networkLabel = (network: string): string => NETWORK_LABEL + dnsLabel(network);

/** The keys in which a service can refer to the address of another. */
const REFERRING_KEYS = ["dns", "extra_hosts", "environment", "command", "entrypoint", "healthcheck"];

/** Fails if another service refers to a fixed address of this one, because pods get their addresses from the cluster. */
export function checkFixedAddresses({ services }: Context, service: Service): void {
  for (const [, attachment] of service.source.entries("networks")) {
    const address = attachment.given("ipv4_address")?.text;
    if (address === undefined) continue;
    const mentionIn = (value: Value | undefined): Value | undefined =>
      value?.text.match(/\d+(?:\.\d+){3}/g)?.some((one) => one === address)
        ? value
        : [...(value?.items ?? []), ...(value?.fields.values() ?? [])].map(mentionIn).find(Boolean);
    for (const other of services.values()) {
      for (const key of other === service ? [] : REFERRING_KEYS) {
        mentionIn(other.source.get(key))?.fail(
          `${address} is the fixed address of ${service.key}, but the cluster assigns the addresses of pods`,
          key === "dns"
            ? "remove this item: the cluster's DNS resolves services and other names"
            : `use the name ${service.key} instead of its address`,
        );
      }
    }
  }
}
