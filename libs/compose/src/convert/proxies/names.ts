/** The host names of the services that are left out. */
import { DNS_ALIASES, INGRESS_PROXY_HOST } from "@trireme/contracts";
import type { Project } from "../../load/load.ts";
import { serviceName } from "../../names.ts";
import type { Context, Service } from "../context.ts";
import { hostNamesOf } from "../host-names.ts";
import { isInternal, networkAnnotation } from "../networks.ts";
import { type Proxy, textOf } from "./detect.ts";

/** An address in the key `field` of a service. */
interface Mention {
  readonly client: Service;
  readonly field: string;
  readonly host: string;
  readonly port: string | undefined;
}

const FIX = "use the name of the service behind it";
const URL_HOST = /:\/\/(?:[^\s/@]*@)?([\w.-]+)(?::(\d+))?/g;
const HOST_AND_PORT = /(?<=^|[\s=,(])([\w.-]+):(\d+)/g;

/**
 * Lets the names of the replaced proxies resolve to the ingress proxy, and reports the addresses that stay unreachable.
 * Must run after the other Services are added, which keep their names.
 */
export function addProxyNames(context: Context, whole: Project, proxies: readonly Proxy[]): void {
  for (const [key, source] of whole.services) {
    if (context.services.has(key)) continue;
    const proxy = proxies.find((one) => one.key === key);
    const names = hostNamesOf({ project: whole }, { key, source });
    const all = mentionsIn(context);
    for (const [name, hosts] of Map.groupBy(names.keys(), serviceName)) {
      if (context.has("Service", name)) continue;
      const mentions = all.filter(({ host }) => hosts.includes(host));
      // The ingress proxy has no other ports.
      const isWeb = mentions.every(({ port = "80" }) => port === "80" || port === "443");
      const resolves = proxy !== undefined && !context.isPortable && isWeb;
      for (const { client, field, host } of mentions) {
        if (!resolves) client.note(field, "ignored", `${key} is left out, so ${host} does not resolve to it; ${FIX}`);
        else if (isInternal(context, client))
          client.note(field, "ignored", `an internal network does not reach the ingress proxy at ${host}; ${FIX}`);
      }
      for (const host of hosts.filter((one) => names.get(one) === "networks.aliases")) {
        const result = resolves ? "resolves to the ingress proxy" : `does not resolve; ${FIX}`;
        proxy?.note("networks.aliases", resolves ? "routine" : "ignored", `the alias ${host} ${result}`);
      }
      if (!resolves) continue;
      const aliases = hosts.filter((host) => host !== name).join();
      const annotations = { ...networkAnnotation(context, proxy), ...(aliases && { [DNS_ALIASES]: aliases }) };
      context.add("Service", name, proxy, {
        annotations,
        spec: { type: "ExternalName", externalName: INGRESS_PROXY_HOST },
      });
    }
  }
}

function mentionsIn({ services }: Context): Mention[] {
  return [...services.values()].flatMap((client) =>
    ["environment", "command"].flatMap((field) => {
      const text = textOf(client.source.get(field));
      const addresses = [...text.matchAll(URL_HOST), ...text.matchAll(HOST_AND_PORT)];
      return addresses.map(([, host = "", port]) => ({ client, field, host: host.toLowerCase(), port }));
    }),
  );
}
