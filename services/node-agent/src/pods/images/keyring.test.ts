import type { Secret } from "@trireme/api";
import { isImageName, referenceOf, repositoryOf } from "@trireme/contracts";
import { inLinearTime } from "@trireme/fixtures";
import { describe, expect, it } from "vitest";
import { findCredentials, keyringEntries } from "./keyring.ts";

const base64 = (text: string): string => Buffer.from(text).toString("base64");

function secretOf(auths: unknown, type = "kubernetes.io/dockerconfigjson"): Secret {
  const isJson = type === "kubernetes.io/dockerconfigjson";
  const data = isJson
    ? { ".dockerconfigjson": base64(JSON.stringify({ auths })) }
    : { ".dockercfg": base64(JSON.stringify(auths)) };
  return { apiVersion: "v1", kind: "Secret", metadata: { name: "s", namespace: "ns", uid: "u" }, type, data };
}

describe("image names", () => {
  it.each([
    ["nginx", "docker.io/library/nginx"],
    ["nginx:1.29", "docker.io/library/nginx"],
    ["team/app@sha256:0", "docker.io/team/app"],
    ["index.docker.io/nginx", "docker.io/library/nginx"],
    ["localhost/app:1", "localhost/app"],
    ["r.example:5000/a/b/c:1@sha256:0", "r.example:5000/a/b/c"],
  ])("%s is in the repository %s", (image, repository) => expect(repositoryOf(image)).toBe(repository));

  it("rejects names quickly", () => {
    expect(isImageName("r.example/A")).toBe(false);
    expect(isImageName(`${"a-".repeat(250)}!`)).toBe(false);
  });
});

describe("the keyring", () => {
  // The image is r.example:5000/team/app:1 unless the row overrides it.
  it.each<[location: string, isMatch: boolean, image?: string]>([
    ["r.example:5000", true],
    ["https://r.example:5000/v2/", true],
    ["r.example:5000/team", true],
    ["r.example:5000/team/other", false],
    ["r.example", false],
    ["*.example:5000", true],
    ["*:5000", false],
    ["[a-z].ex?mple:5000", true],
    ["[^a-z].example:5000", false],
    ["r.ex*m*e:5000/team/app", true],
    ["r.ex*n*e:5000", false],
    ["https://index.docker.io/v1/", true, "nginx"],
    ["docker.io", true, "team/app"],
    ["https://index.docker.io/v1/", false, "r.example/nginx"],
  ])("%s: %s %s", (location, isMatch, image = "r.example:5000/team/app:1") => {
    const entries = keyringEntries(secretOf({ [location]: { username: "u", password: "p" } }))!;
    expect(findCredentials(entries, image)).toHaveLength(isMatch ? 1 : 0);
  });

  it("returns the longest path first, and globs last", () => {
    const locations = ["*.example", "r.example", "r.example/team/app", "r.example/team"];
    const entries = keyringEntries(
      secretOf(Object.fromEntries(locations.map((one) => [one, { username: one, password: "p" }]))),
    )!;
    const found = findCredentials(entries, "r.example/team/app:1").map(({ credentials }) => credentials.username);
    expect(found).toEqual(["r.example/team/app", "r.example/team", "r.example", "*.example"]);
  });

  it("reads all forms of credentials", () => {
    const auths = {
      a: { auth: base64("user:pass:word"), username: "other" },
      b: { username: "u", password: "p" },
      c: { auth: base64("00000000:"), identitytoken: "token" },
      d: null,
    };
    const expected = [
      { username: "user", password: "pass:word" },
      { username: "u", password: "p" },
      { identityToken: "token" },
      { username: "", password: "" },
    ];
    for (const type of ["kubernetes.io/dockerconfigjson", "kubernetes.io/dockercfg"]) {
      expect(keyringEntries(secretOf(auths, type))?.map(({ credentials }) => credentials)).toEqual(expected);
    }
  });

  it("reports Secrets without credentials", () => {
    expect(keyringEntries({ ...secretOf({}), type: "Opaque" })).toBeUndefined();
    expect(keyringEntries({ ...secretOf({}), data: {} })).toBeUndefined();
    expect(keyringEntries({ ...secretOf({}), data: { ".dockerconfigjson": base64("{") } })).toBeUndefined();
  });
});

it("passwords and names of images are parsed in linear time", () => {
  const password = `${"\0".repeat(700_000)}x`;
  const entries = inLinearTime(() => keyringEntries(secretOf({ r: { auth: base64(`u:${password}\0\0`) } })));
  expect(entries?.[0]?.credentials.password).toHaveLength(password.length);
  inLinearTime(() => referenceOf(`${"@".repeat(700_000)}\nx`));
});

it("at most 256 credentials are tried", () => {
  const [entry] = keyringEntries(secretOf({ "r.example": {} }))!;
  expect(
    findCredentials(
      Array.from({ length: 1000 }, () => entry!),
      "r.example/app",
    ),
  ).toHaveLength(256);
});
