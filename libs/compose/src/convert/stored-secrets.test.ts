import type { Deployment } from "@trireme/api";
import { expect, test } from "vitest";
import { projectOf } from "../../testing/project.ts";
import { type LoadOptions, type StoredSecret, convert, dnsLabel } from "../index.ts";

const stored = (key: string, value = "1"): StoredSecret => ({ name: dnsLabel(key), data: { [key]: btoa(value) } });
const VERSION = expect.stringMatching(/^pw-\w{8}$/);
const PW = { secretKeyRef: { name: VERSION, key: "PW" } };
const COPY = { metadata: { name: VERSION }, immutable: true, data: { PW: btoa("1") } };

function converted(service: string, rest = "", options: Partial<LoadOptions> = { secrets: [stored("PW")] }) {
  const project = projectOf(`services: { web: { image: x, ${service} } }\n${rest}`, { ".env": "LOCAL=a" }, options);
  const { objects, warnings } = convert(project, { target: "trireme" });
  const { template } = (objects.find(({ kind }) => kind === "Deployment") as Deployment).spec;
  return { objects, warnings, template, container: template.spec!.containers[0]! };
}

test("a variable becomes a reference, also inside other text and in place of a default", () => {
  const { container, objects } = converted(
    'environment: { PASSWORD: "${PW:-default}", PW: null, URL: "db://u:${PW}@db/$$${PW}" }, command: "run --pw=${PW}"',
  );
  expect(container.env).toEqual([
    { name: "TRI_SECRET_PW", valueFrom: PW },
    { name: "PASSWORD", valueFrom: PW },
    { name: "PW", valueFrom: PW },
    { name: "URL", value: "db://u:$(TRI_SECRET_PW)@db/$$$(TRI_SECRET_PW)" },
  ]);
  expect(container.args).toEqual(["run", "--pw=$(TRI_SECRET_PW)"]);
  expect(objects.filter(({ kind }) => kind === "Secret")).toMatchObject([COPY]);
});

test("a shell expands a secret in a healthcheck", () => {
  const { container } = converted('healthcheck: { test: [CMD, ping, "-p${PW}"] }');
  expect(container.readinessProbe?.exec?.command).toEqual(["/bin/sh", "-c", `exec 'ping' '-p'"$TRI_SECRET_PW"''`]);
  expect(container.env).toEqual([{ name: "TRI_SECRET_PW", valueFrom: PW }]);
});

test("a secret takes precedence over .env, and the environment over a secret, with a warning", () => {
  const options = { secrets: [stored("PW"), stored("LOCAL")], environment: new Map([["PW", "b"]]) };
  const { container, warnings } = converted('environment: { A: "${LOCAL}", B: "${PW}" }', "", options);
  expect(container.env?.map(({ value, valueFrom }) => value ?? valueFrom?.secretKeyRef?.key)).toEqual(["LOCAL", "b"]);
  expect(warnings).toEqual([expect.stringContaining("PW is set in the environment")]);
});

test.each(["{ external: true, name: PW }", "{ environment: PW }"])("the secret %s is mounted", (definition) => {
  const { template, objects } = converted("secrets: [db]", `secrets: { db: ${definition} }`);
  expect(template.spec?.volumes?.[0]?.projected?.sources).toMatchObject([
    { secret: { name: VERSION, items: [{ key: "PW", path: "db" }] } },
  ]);
  expect(objects.filter(({ kind }) => kind === "Secret")).toMatchObject([COPY]);
});

test("only a change of a secret that the pod uses changes its template", () => {
  const templateOf = (...secrets: StoredSecret[]) => converted("environment: [PW]", "", { secrets }).template;
  expect(templateOf(stored("PW"), stored("OTHER", "2"))).toEqual(templateOf(stored("PW")));
  expect(templateOf(stored("PW", "2"))).not.toEqual(templateOf(stored("PW")));
});

test("a missing secret is an error that names the command", () => {
  const withSecrets = (secrets: StoredSecret[]) => () =>
    converted("secrets: [db_pw]", "secrets: { db_pw: { external: true } }", { secrets });
  expect(withSecrets([])).toThrow(expect.objectContaining({ fix: "tri secret set db_pw -p shop" }));
  expect(withSecrets([{ name: "db-pw" }])).not.toThrow();
});

test.each([
  ['labels: { a: "${PW}" }', ""],
  ["build: { args: [PW] }", ""],
  ["configs: [c]", 'configs: { c: { content: "${PW}" } }'],
  ["configs: [c]", "configs: { c: { environment: PW } }"],
])("a secret is rejected in %s %s", (service, rest) => {
  expect(() => converted(service, rest)).toThrow("PW is a secret in the cluster");
});

test("a required variable may be a secret until the cluster is consulted", () => {
  const service = 'environment: { A: "${PW:?}", B: "${OTHER:?}" }';
  expect(converted(service, "", { secrets: "unknown" }).container.env?.[0]?.valueFrom?.secretKeyRef?.key).toBe("PW");
  expect(() => converted(service, "", { secrets: [] })).toThrow("required variable PW");
  expect(() => converted('working_dir: "${DIR:?}"', "", { secrets: "unknown" })).toThrow("required variable DIR");
});

test("a secret cannot select the project or its profiles", () => {
  const secrets = [stored("COMPOSE_PROJECT_NAME")];
  expect(projectOf("services: { web: { image: x } }", {}, { secrets }).name).toBe("shop");
});
