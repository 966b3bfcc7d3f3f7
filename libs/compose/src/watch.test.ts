import { expect, it } from "vitest";
import { projectOf } from "../testing/project.ts";
import { configOf, watchRulesOf } from "./index.ts";

const ruleOf = (rule: string, others: Record<string, string> = {}) =>
  watchRulesOf(projectOf(`services: { my_web: { build: ., develop: { watch: [{ ${rule} }] } } }`, others))[0]!;

it("applies ignore, .dockerignore and the temporary files of editors", () => {
  const rule = ruleOf('action: sync, path: src, target: /app, ignore: [node_modules/, "**/*.log"]', {
    ".dockerignore": "# comment\nsrc/*.md\n!src/README.md\n**/cache\n",
  });
  const kept = ["a.js", ".env", "README.md", "lib/a.md", "lib/node_modules/a.js", "a.logs"];
  const dropped = [
    "node_modules/a.js",
    "a.log",
    "lib/.b.log",
    "a.md",
    "lib/cache/x",
    ".a.js.swp",
    "a.js~",
    ".git/HEAD",
  ];
  expect([...kept, ...dropped].filter((path) => rule.matches(`/shop/src/${path}`))).toEqual(kept);
  expect(["lib", "node_modules", "lib/cache"].filter((path) => rule.enters(`/shop/src/${path}`))).toEqual(["lib"]);
  expect(rule.matches("/shop/src2/a.js")).toBe(false);
  expect(rule).toMatchObject({ service: "my-web", path: "/shop/src", target: "/app", initialSync: false });
});

it("enters an ignored folder that has exceptions", () => {
  const rule = ruleOf("action: rebuild, path: .", { ".dockerignore": "*\n!src/app\n" });
  expect(["src", "dist"].map((name) => rule.enters(`/shop/${name}`))).toEqual([true, false]);
  expect(["src/app/a.js", "src/b.js"].map((name) => rule.matches(`/shop/${name}`))).toEqual([true, false]);
});

it("applies include, and watches a named file that .dockerignore lists", () => {
  const rule = ruleOf('action: rebuild, path: ., include: "**/*.[ch]"');
  expect(["a.c", "b/c.h", "a.o"].map((name) => rule.matches(`/shop/${name}`))).toEqual([true, true, false]);
  const named = ruleOf("action: rebuild, path: Dockerfile", { ".dockerignore": "Dockerfile" });
  expect(named.matches("/shop/Dockerfile")).toBe(true);
});

it.each([
  ["action: sync, path: src", '"target" is required'],
  ["action: sync+exec, path: src, target: /app", '"exec" is required'],
  ["action: copy, path: src", 'invalid value "copy"'],
  ["action: sync, path: src, target: /app, ignored: [a]", 'unknown key "ignored"'],
])("rejects the rule %s", (rule, message) => expect(() => ruleOf(rule)).toThrow(message));

it("prints a project as a file that loads to the same project", () => {
  const compose = `services:
  web: { build: app, env_file: web.env, environment: [A=$$x, B=true, C], ports: ["80:8080"], volumes: [./a:/a:ro] }`;
  const config = configOf(projectOf(compose, { "web.env": "D=1", ".env": "C=c" }));
  expect(config).toEqual({
    name: "shop",
    services: {
      web: {
        build: { context: "/shop/app" },
        environment: { A: "$$x", B: "true", C: "c", D: "1" },
        ports: [expect.objectContaining({ published: "80", target: 8080 })],
        volumes: [{ type: "bind", source: "/shop/a", target: "/a", read_only: true }],
      },
    },
  });
  expect(configOf(projectOf(JSON.stringify(config)))).toEqual(config);
});
