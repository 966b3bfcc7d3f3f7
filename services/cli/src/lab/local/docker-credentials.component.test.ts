import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, describe, expect, it } from "vitest";
import { readCredentials } from "./docker-credentials.ts";

const home = mkdtempSync(join(tmpdir(), "trireme-docker-"));
afterAll(() => rmSync(home, { recursive: true }));

const HELPER = `#!/bin/sh
case $(cat) in
  password.example) echo '{"Username": "u", "Secret": "p"}' ;;
  token.example) echo '{"Username": "<token>", "Secret": "t"}' ;;
  locked.example) echo 'the keyring is locked'; exit 1 ;;
  garbled.example) echo 'secret' ;;
  *) echo 'credentials not found in native keychain'; exit 1 ;;
esac
`;
writeFileSync(join(home, "docker-credential-store"), HELPER, { mode: 0o755 });
mkdirSync(join(home, ".docker"));

async function read(config: object | string, env: NodeJS.ProcessEnv = {}) {
  writeFileSync(join(home, ".docker/config.json"), typeof config === "string" ? config : JSON.stringify(config));
  const warnings: string[] = [];
  const all = { HOME: home, PATH: `${home}:${process.env.PATH}`, ...env };
  const auths = await readCredentials(all, (message) => warnings.push(message));
  return { auths, warnings: warnings.toSorted() };
}

describe("readCredentials", () => {
  it("reads the credential store, and falls back to the file", async () => {
    const auths = { "password.example": {}, "token.example": {}, "none.example": {}, "file.example": { auth: "x" } };
    expect(await read({ auths, credsStore: "store" })).toEqual({
      auths: {
        "password.example": { username: "u", password: "p" },
        "token.example": { identitytoken: "t" },
        "file.example": { auth: "x" },
      },
      warnings: [],
    });
  });

  it("warns about each helper that fails", async () => {
    const credHelpers = { "locked.example": "store", "garbled.example": "store", "password.example": "absent" };
    expect(await read({ credsStore: "store", credHelpers })).toEqual({
      auths: {},
      warnings: [
        "warning: no credentials for registry garbled.example: docker-credential-store: invalid output",
        "warning: no credentials for registry locked.example: docker-credential-store: the keyring is locked",
        "warning: no credentials for registry password.example: docker-credential-absent: not on PATH",
      ],
    });
  });

  it("reads DOCKER_CONFIG instead of the home directory", async () => {
    writeFileSync(join(home, "config.json"), JSON.stringify({ auths: { b: { auth: "y" } } }));
    expect((await read({ auths: { a: { auth: "x" } } }, { DOCKER_CONFIG: home })).auths).toEqual({ b: { auth: "y" } });
  });

  it("warns about a malformed file without quoting it", async () => {
    const warning = `warning: registry credentials in ${home}/.docker/config.json are not used: not valid JSON`;
    expect(await read("secret")).toEqual({ auths: {}, warnings: [warning] });
  });
});
