import { once } from "node:events";
import type { Service } from "@trireme/api";
import { errorFrom } from "@trireme/base";
import { startProgram } from "@trireme/system";
import { Command } from "commander";
import { cliError } from "../../shared/errors/problem.ts";
import { podUrls } from "../../kubectl/manifests/pod-urls.ts";
import { printLine, printNote } from "../../kubectl/objects/output.ts";
import { type Target, selectPods } from "../../kubectl/objects/resolve.ts";
import type { Scope } from "../../kubectl/objects/scope.ts";
import { choosePod } from "../../kubectl/pods/containers.ts";
import { forwardPort, parseMapping } from "../../kubectl/pods/port-forward.ts";
import { type ScopeOptions, inScope, withScope } from "../options/scope-options.ts";

const LOCALHOST = "127.0.0.1";

export function openCommand(): Command {
  const command = new Command("open")
    .description("open a service in the browser; forwards a port if none is published")
    .argument("[name]", "service or KIND/NAME (default: the only one with a URL)")
    .argument("[port]", "forward this port instead of using a published one")
    .option("--url", "only print the published URLs");
  return withScope(command).action(
    (name: string | undefined, port: string | undefined, options: ScopeOptions & { url?: boolean }) =>
      inScope(options, async (scope) => {
        const { targets, pods } = await selectPods(scope, name === undefined ? [] : [name]);
        const target = targets.length === 1 ? targets[0] : undefined;
        const urlsOf = await podUrls(
          scope,
          ({ resource, object }) => resource !== target?.resource || object.metadata.uid === target.object.metadata.uid,
        );
        const urls =
          port === undefined ? [...new Set(pods.flatMap(urlsOf))].filter((url) => url.startsWith("http")) : [];
        if (urls[0] === undefined) {
          if (target !== undefined && !options.url) return openForwarded(scope, target, port);
          throw cliError("not-found", "no HTTP port is published", { fix: "forward a port with `tri open NAME PORT`" });
        }
        for (const url of urls) printLine(url);
        if (options.url) return;
        if (target !== undefined || urls.length === 1) await openBrowser(urls[0]);
        else printNote("There are several URLs. Name a service to open one.");
      }),
  );
}

async function openForwarded({ client }: Scope, target: Target, given: string | undefined): Promise<void> {
  const pod = await choosePod(client, target);
  const declared = pod.spec.containers.flatMap(({ ports = [] }) => ports).find(({ protocol }) => protocol === "TCP");
  const port = given ?? (target.object as Service).spec.ports?.[0]?.port ?? declared?.containerPort;
  const { name } = target.object.metadata;
  if (port === undefined)
    throw cliError("usage", `"${name}" declares no port`, { fix: `run \`tri open ${name} PORT\`` });
  const url = `http://${LOCALHOST}:${await forwardPort(client, target, pod, parseMapping(`:${port}`, target, pod), LOCALHOST)}/`;
  printLine(url);
  printNote(`Forwarding to port ${port} of ${name}. Press Ctrl-C to stop.`);
  await openBrowser(url);
  await new Promise(() => undefined);
}

export async function openBrowser(url: string): Promise<void> {
  const { BROWSER, DISPLAY, WAYLAND_DISPLAY } = process.env;
  const program = BROWSER || (process.platform === "darwin" ? "open" : (DISPLAY || WAYLAND_DISPLAY) && "xdg-open");
  if (!program) return printNote("No browser was started, because neither DISPLAY nor BROWSER is set.");
  try {
    await once(startProgram([program, url], { stdio: "ignore", detached: true }), "spawn");
  } catch (thrown) {
    printNote(`Failed to start a browser: ${errorFrom(thrown).message}`);
  }
}
