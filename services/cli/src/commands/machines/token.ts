import { isIPv4 } from "node:net";
import { TriremeError } from "@trireme/base";
import type { HostRole } from "@trireme/pki";
import { Command, Option } from "commander";
import { parseDuration } from "../../shared/access/duration.ts";
import {
  type TokenGrants,
  type TokenRow,
  checkReplaced,
  createToken,
  listTokens,
  revokeToken,
} from "../../shared/access/tokens.ts";
import { type AccessOptions, withAccess, asAdministrator } from "../options/access-options.ts";

export function tokenCommand(): Command {
  const command = new Command("token").description("manage join tokens; each is valid for one machine");
  const create = new Command("create")
    .description("create a token and print it; it is not stored")
    .addOption(new Option("--role <role>", "role of the machine").choices(["server", "node"]).default("node"))
    .option("--ttl <time>", "validity, e.g. 30m, 1h, 2d", "1h")
    .option("--replace <name>", "the failed machine that the new one may replace")
    .option("--address <ip>", "the machine's address, if it joins through a load balancer or NAT")
    .action(async (options: AccessOptions & TokenGrants & { role: HostRole; ttl: string }) => {
      const { role, replace, address } = options;
      const ttlMs = parseDuration(options.ttl);
      if (address !== undefined && !isIPv4(address)) {
        throw new TriremeError("BadRequest", `--address "${address}" must be an IPv4 address`);
      }
      const grants = { ...(replace === undefined ? {} : { replace }), ...(address === undefined ? {} : { address }) };
      const token = await asAdministrator(options, async (access) => {
        if (replace !== undefined) await checkReplaced(access, replace, role);
        return createToken(access, role, ttlMs, grants);
      });
      process.stdout.write(`${token}\n`);
    });
  const list = new Command("list").description("show tokens").action(async (options: AccessOptions) => {
    process.stdout.write(describe(await asAdministrator(options, listTokens)));
  });
  const revoke = new Command("revoke")
    .description("revoke tokens; machines that have joined with them are not affected")
    .argument("<id...>", "ids shown by ./tri cluster token list")
    .action(async (ids: string[], options: AccessOptions) => {
      await asAdministrator(options, async (access) => {
        for (const id of ids) process.stdout.write(`token ${await revokeToken(access, id)} revoked\n`);
      });
    });
  for (const sub of [create, list, revoke]) command.addCommand(withAccess(sub));
  return command;
}

function describe(rows: readonly TokenRow[]): string {
  const head: TokenRow = { id: "ID", role: "ROLE", expires: "EXPIRES", usedBy: "USED BY", state: "STATE" as "valid" };
  const line = (row: TokenRow): string =>
    `${row.id.padEnd(8)} ${row.role.padEnd(8)} ${row.state.padEnd(8)} ${row.expires.padEnd(26)} ${row.usedBy}`.trimEnd();
  return `${[head, ...rows].map(line).join("\n")}\n`;
}
