import { describe, expect, it } from "vitest";
import { projectOf } from "../../testing/project.ts";
import { type Project, convert } from "../index.ts";
import type { Value } from "../value.ts";

function plain(value: Value): unknown {
  if (value.type === "mapping") return Object.fromEntries([...value.fields].map(([key, field]) => [key, plain(field)]));
  return value.type === "list" ? value.items.map(plain) : value.data;
}

const web = (project: Project, key: string): unknown => plain(project.services.get("web")!.require(key));

describe("variables", () => {
  it.each([
    ["$A/${A}b", "a/ab"],
    ["$$A $$$A $ $1 $(x)", "$A $a $ $1 $(x)"],
    ["${EMPTY:-x} ${EMPTY-x} ${NONE-x}", "x  x"],
    ["${EMPTY:+x} ${EMPTY+x} ${NONE+x}", " x "],
    ["${NONE:-${NONE:-$A}}}${EMPTY?}", "a}"],
    ["${A:-${NONE:?}} ${NONE:-{b}}", "a {b}"],
    ["$COMPOSE_PROJECT_NAME", "shop"],
  ])("interpolates %s", (text, expected) => {
    expect(web(projectOf(`services: {web: {user: '${text}'}}`, { ".env": "A=a\nEMPTY=" }), "user")).toBe(expected);
  });

  it("prefers the environment to .env, and warns about unset variables", () => {
    const project = projectOf(
      "services: {web: {user: $A$B$C}}",
      { ".env": "A=1\nB=$A" },
      { environment: new Map([["A", "2"]]) },
    );
    expect(web(project, "user")).toBe("22");
    expect(project.warnings).toEqual(["compose.yaml:1: the variable C is not set; using an empty string"]);
  });

  it("follows COMPOSE_FILE in .env, unless the caller has named the files", () => {
    const others = {
      ".env": "COMPOSE_FILE=compose.yaml:compose.prod.yaml",
      "compose.prod.yaml": "services: {web: {image: prod}}",
    };
    const load = (areDefaults: boolean): Project => projectOf("services: {web: {image: dev}}", others, { areDefaults });
    expect([web(load(true), "image"), web(load(false), "image")]).toEqual(["prod", "dev"]);
    expect(load(true).reads).toContain("/shop/compose.prod.yaml");
  });

  it("keeps the variables of a .env that selects a file in another folder", () => {
    const others = {
      ".env": "COMPOSE_FILE=prod/compose.yaml\nA=outer",
      "prod/.env": "A=inner\nB=inner",
      "prod/compose.yaml": "services: {web: {image: '$A-$B'}}",
    };
    const project = projectOf("", others, { areDefaults: true });
    expect([project.name, web(project, "image")]).toEqual(["prod", "outer-inner"]);
  });

  it("lets no .env move the project's folder to where its author wants to read", () => {
    const others = { ".env": "COMPOSE_FILE=/root/.bashrc:compose.yaml" };
    expect(() => projectOf("", others, { areDefaults: true })).toThrow("/root/.bashrc, which is outside of /shop");
  });

  it("reads env files in order, below the key environment", () => {
    const project = projectOf("services: {web: {env_file: [a, {path: b, format: raw}], environment: [F=own]}}", {
      a: `# note\r\nexport A = x#y # note\r\nB='$A\\n'\nC="$A\\n\\$A" # note\nD="two\nlines"\nE=1\nF=1\nG`,
      b: 'E="$A"',
    });
    expect(web(project, "environment")).toEqual({
      A: "x#y",
      B: "$A\\n",
      C: "x#y\n$A",
      D: "two\nlines",
      E: '"$A"',
      F: "own",
    });
  });
});

it("gives own keys and earlier anchors precedence", () => {
  const project = projectOf(
    "x-a: &a {A: a, B: a}\nx-b: &b {B: b, C: b}\nservices: {web: {labels: {A: own, <<: [*a, *b]}}}",
  );
  expect(web(project, "labels")).toEqual({ A: "own", B: "a", C: "b" });
});

it("merges files across syntaxes", () => {
  const project = projectOf(
    "services: {gone: {}, web: {command: [a], environment: [A=1, B=1, C=1], ports: [80], volumes: [a:/x], dns: [a], expose: [1]}}",
    {
      more: "services: {gone: !reset null, web: {command: [b], environment: {B: 2, C: !reset null}, ports: [{target: 80}, 81], volumes: [b:/x/], dns: !override [b], expose: !reset []}}",
    },
    { paths: ["/shop/compose.yaml", "/shop/more"] },
  );
  expect(plain(project.root.require("services"))).toEqual({
    web: {
      command: ["b"],
      environment: { A: "1", B: "2" },
      ports: [{ target: "80" }, { target: "81" }],
      volumes: [{ type: "volume", source: "b", target: "/x/" }],
      dns: ["b"],
    },
  });
});

describe.each(["host", "redirect_from"])("x-trireme.%s", (key) => {
  it.each([
    ["a.test", "b.test", "b.test"],
    ["a.test", "[b.test]", ["b.test"]],
    ["[a.test, b.test]", "c.test", "c.test"],
    ["[a.test, b.test]", "[b.test, c.test]", ["b.test", "c.test"]],
    ["[a.test]", "!override [b.test]", ["b.test"]],
  ])("merges %s and %s in an override file and with extends", (first, second, merged) => {
    const base = `x-trireme: {${key}: ${first}, port: 80, https: false}`;
    const over = `x-trireme: {${key}: ${second}, port: 81}`;
    const files = { more: `services: {web: {${over}}}` };
    const overridden = projectOf(`services: {web: {${base}}}`, files, { paths: ["/shop/compose.yaml", "/shop/more"] });
    const extended = projectOf(`services: {base: {${base}}, web: {extends: base, ${over}}}`);
    for (const project of [overridden, extended])
      expect(web(project, "x-trireme")).toEqual({ [key]: merged, port: "81", https: "false" });
  });
});

it("resolves the paths of extended and included files in their folders", () => {
  const project = projectOf("include: [db/c.yaml]\nservices: {web: {extends: {file: base/c.yaml, service: b}}}", {
    "base/c.yaml": "services: {a: {build: app}, b: {extends: a}}",
    "db/c.yaml": "name: other\nservices: {db: {build: $DIR}}",
    "db/.env": "DIR=pg",
  });
  expect(convert(project, { target: "trireme" }).builds).toMatchObject([
    { context: "/shop/db/pg", image: "shop-db:latest" },
    { context: "/shop/base/app", image: "shop-web:latest" },
  ]);
});

it("selects services by profile", () => {
  const text = "services: {a: {}, b: {profiles: [x]}, c: {profiles: [y]}}";
  const active = (profiles?: string[]) =>
    [...projectOf(text, { ".env": "COMPOSE_PROFILES=x" }, { profiles }).services.keys()].join("");
  expect([active(), active([]), active(["y"]), active(["*"])]).toEqual(["ab", "a", "ac", "abc"]);
});

it.each([
  ["enviroment: {}", 5, 'unknown key "enviroment"', 'did you mean "environment"?'],
  ["prots: []", 5, "unknown key", '"ports"'],
  ["deploy: {replica: 1}", 14, "services.web.deploy.replica", '"replicas"'],
  ["image: b", 5, "duplicate key", "remove"],
  ["ports: 80", 12, "must be a list", '"- "'],
  ["ports: [80:70000]", 13, '"70000"', "65535"],
  ["ports: [80:1, 80:2]", 19, "already publishes port 80", "another"],
  ["user: ${A:?why}", 11, "variable A is missing a value: why", ".env"],
  ["user: ${A", 11, "invalid interpolation", "$$"],
  ["user: *a", 11, "unknown anchor", "&a"],
  ["x-a: &a [*a]", 13, "nested deeper", "recursive"],
  ["depends_on: [wep]", 18, 'undefined service "wep"', '"web"'],
  ["depends_on: [web]", 18, "cycle: web -> web", "remove"],
  ["extends: web", 14, "extends itself", "remove"],
  ["volumes: [a:/a]", 15, 'undefined volume "a"', "top-level"],
  ["networks: [a]", 16, 'undefined network "a"', "top-level"],
  ["env_file: a", 15, "no such file", "create"],
  ["mem_limit: much", 16, '"much"', "512m"],
  ["command: echo 'a", 14, "unterminated", "close"],
])("locates the mistake in %s", (line, column, message, fix) => {
  expect(() => convert(projectOf(`services:\n  web:\n    image: a\n    ${line}`), { target: "trireme" })).toThrow(
    expect.objectContaining({
      place: { file: "/shop/compose.yaml", line: 4, column },
      message: expect.stringContaining(message),
      fix: expect.stringContaining(fix),
    }),
  );
});
