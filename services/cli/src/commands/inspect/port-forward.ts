import { isIPv6 } from "node:net";
import { Command } from "commander";
import { printLine } from "../../kubectl/objects/output.ts";
import { resolveOne } from "../../kubectl/objects/resolve.ts";
import { choosePod } from "../../kubectl/pods/containers.ts";
import { forwardPort, parseMapping, resolvePodPort } from "../../kubectl/pods/port-forward.ts";
import { type ScopeOptions, inScope, withScope } from "../options/scope-options.ts";

export function portForwardCommand(): Command {
  const command = new Command("port-forward")
    .description("forward local ports to a service until interrupted")
    .argument("<name>", "service, pod or KIND/NAME, e.g. service/db")
    .argument("<ports...>", "[LOCAL:]REMOTE; :REMOTE selects a free local port")
    .option("--address <addresses>", "addresses to listen on, separated by commas", "127.0.0.1");
  return withScope(command).action((name: string, ports: string[], options: ScopeOptions & { address: string }) =>
    inScope(options, async (scope) => {
      const target = await resolveOne(scope, [name]);
      const pod = await choosePod(scope.client, target);
      for (const mapping of ports.map((text) => parseMapping(text, target, pod))) {
        // An empty address would listen on all interfaces.
        for (const address of options.address.split(",").map((text) => text.replace(/^(?:localhost)?$/, "127.0.0.1"))) {
          const local = await forwardPort(scope.client, target, pod, mapping, address);
          printLine(
            `Forwarding from ${isIPv6(address) ? `[${address}]` : address}:${local} -> ${resolvePodPort(pod, mapping.remote)}`,
          );
        }
      }
      await new Promise(() => undefined);
    }),
  );
}
