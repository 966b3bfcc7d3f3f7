import { LOGIN_CODES_PATH, type LoginCode, UI_PATH } from "@trireme/api";
import { Command } from "commander";
import { isTunnel } from "../access/ssh-tunnel.ts";
import { plainLine } from "../colour.ts";
import { cliError } from "../errors/problem.ts";
import { parseResponse } from "../local/api.ts";
import { printLine, printNote } from "../objects/output.ts";
import { type AccessOptions, withAccess, withClient } from "./access-options.ts";
import { openBrowser } from "./open.ts";

export function uiCommand(): Command {
  const command = new Command("ui")
    .description("open the web interface in the browser, logged in as you")
    .option("--no-open", "only print the login link");
  return withAccess(command).action((options: AccessOptions & { readonly open: boolean }) =>
    withClient(options, async ({ client }) => {
      // Older servers respond with 404 to administrators, and with 403 to others.
      const response = await client.raw("POST", LOGIN_CODES_PATH);
      if (response.status === 404 || (response.status === 403 && response.body.includes(LOGIN_CODES_PATH))) {
        throw cliError("not-found", `the server at ${client.currentServer} has no web interface`, {
          fix: "upgrade the cluster to this release",
        });
      }
      const { code, fingerprints } = parseResponse<LoginCode>(response);
      const address = client.currentServer;
      const link = `https://${address}${UI_PATH}/login#code=${encodeURIComponent(code)}`;
      printLine(link);
      printNote("The link works once, within 5 minutes.");
      printNote("The browser warns about the certificate unless it trusts the cluster's own authority.");
      printNote("Continue only if the certificate has one of these SHA-256 fingerprints:");
      for (const { server, sha256 } of fingerprints) printNote(`  ${plainLine(`${sha256}  ${server}`)}`);
      if (options.open) await openBrowser(link);
      if (!isTunnel(address)) return;
      printNote("Forwarding to the server through ssh. Press Ctrl-C to stop.");
      // The listener of a tunnel does not keep the process alive.
      await new Promise(() => setInterval(() => undefined, 2 ** 30));
    }),
  );
}
