import type { TokenKeyRotation } from "@trireme/contracts";
import { Command } from "commander";
import { parseResponse } from "../../lab/local/api.ts";
import { type AccessOptions, withAccess, asAdministrator } from "../options/access-options.ts";
import { rotateAuthoritiesCommand } from "./rotate-authorities.ts";

/** Timeout for a key rotation, which makes several calls of up to a few seconds to each server. */
const ROTATE_WITHIN_MS = 60_000;

const ROTATE_HELP = `
The new key is distributed to all servers, which then sign with it one after the other. Tokens of
the old key are accepted until they expire, for at most a year; /openid/v1/jwks lists both keys. An
interrupted rotation is resumed by running the command again. A token in a Secret does not expire
by itself: remove data.token from the Secret to get one of the new key. If the old key was stolen, run
tri cluster certs rotate --all instead.`;

export function certsCommand(): Command {
  const rotate = new Command("rotate").description("replace the certificate authorities, or the key of tokens");
  rotate.addCommand(rotateAuthoritiesCommand(), { isDefault: true });
  rotate.addHelpText(
    "after",
    "\nFor the options of the default command, see tri cluster certs rotate authorities --help.",
  );
  rotate.addCommand(
    withAccess(
      new Command("sa-key").description("sign ServiceAccount tokens with a new key").addHelpText("after", ROTATE_HELP),
    ).action(async (options: AccessOptions) => {
      const rotated = await asAdministrator(options, async ({ client }) =>
        parseResponse<TokenKeyRotation>(
          await client.raw("POST", "/trireme/v1/token-keys/rotate", { timeoutMs: ROTATE_WITHIN_MS }),
        ),
      );
      process.stdout.write(describe(rotated));
      if (rotated.behind.length > 0) process.exitCode = 1;
    }),
  );
  return new Command("certs")
    .description("replace the certificates and signing keys of the cluster")
    .addCommand(rotate);
}

function describe({ key, resumed, counting, behind }: TokenKeyRotation): string {
  const what = resumed ? "completed an interrupted rotation" : "created a new key";
  const lines = [`${what}: tokens are signed with key ${key}`, `accepted keys: ${counting.join(", ") || "none"}`];
  if (behind.length > 0)
    lines.push(`${behind.join(", ")} still sign with the old key: run this command again when they respond`);
  return `${lines.join("\n")}\n`;
}
