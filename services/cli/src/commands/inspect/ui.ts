import { canonicalHost } from "@trireme/api";
import { LOGIN_CODES_PATH, type LoginCode, UI_PATH } from "@trireme/contracts";
import { Command } from "commander";
import { isTunnel } from "../../shared/access/ssh-tunnel.ts";
import { plainLine } from "../../shared/colour.ts";
import { parseResponse } from "../../lab/local/api.ts";
import { printLine, printNote } from "../../kubectl/objects/output.ts";
import { type AccessOptions, withAccess, withClient } from "../options/access-options.ts";
import { openBrowser } from "./open.ts";
import { disableWebHost, enableWebHost } from "./ui-host.ts";

interface UiOptions extends AccessOptions {
  readonly open: boolean;
  readonly host?: string | false;
}

export function uiCommand(): Command {
  const command = new Command("ui")
    .description("open the web interface in the browser, logged in as you")
    .option("--no-open", "only print the login link")
    .option("--host <name>", "from now on, also serve it at https://NAME, with an ACME certificate", canonicalHost)
    .option("--no-host", "stop serving it under a host name");
  return withAccess(command).action((options: UiOptions) =>
    withClient(options, async ({ client }) => {
      if (options.host === false) return disableWebHost(client);
      if (options.host !== undefined) await enableWebHost(client, options.host);
      const response = await client.raw("POST", `${LOGIN_CODES_PATH}?loopback=${isLoopback(client.currentServer)}`);
      const { code, fingerprints, loopback, host: name = options.host } = parseResponse<LoginCode>(response);
      const address = client.currentServer;
      // The balancer of a local cluster leads to a different server, and so certificate, for each connection.
      const shared = isLoopback(address) && fingerprints.length > 1 ? loopback : undefined;
      const host = shared === undefined ? address : address.replace(/^[^:]+/, shared.host);
      const link = `https://${name ?? host}${UI_PATH}/login#code=${encodeURIComponent(code)}`;
      printLine(plainLine(link));
      printNote("The link works once, within 5 minutes.");
      // The name may point to the very node that is lost.
      if (name !== undefined) printNote(`If ${name} does not respond, replace it with ${host}.`);
      printNote(
        `${name ? "There, the" : "The"} browser warns about the certificate, because no public authority has signed it.`,
      );
      printNote("Continue only if the certificate's SHA-256 fingerprint is listed here:");
      for (const { server, sha256 } of shared === undefined ? fingerprints : [{ ...shared, server: "all servers" }]) {
        printNote(`  ${plainLine(`${sha256}  ${server}`)}`);
      }
      if (options.open) await openBrowser(link);
      if (!isTunnel(address)) return;
      printNote("Forwarding to the server through ssh. Press Ctrl-C to stop.");
      // The listener of a tunnel does not keep the process alive.
      await new Promise(() => setInterval(() => undefined, 2 ** 30));
    }),
  );
}

function isLoopback(address: string): boolean {
  return /^(?:127\.0\.0\.1|localhost):/.test(address);
}
