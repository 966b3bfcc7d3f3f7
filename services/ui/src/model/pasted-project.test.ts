import { ComposeError } from "@trireme/compose";
import { expect, it } from "vitest";
import { applyCommand, convertPasted, declaredName, describeComposeError, loadPasted } from "./pasted-project.ts";

const web = (keys = ""): string => `services:\n  web:\n    image: nginx\n${keys && `    ${keys}\n`}`;

function errorOf(file: string, { variables = "", project = "shop", host = "example.org" } = {}): string | undefined {
  try {
    convertPasted(loadPasted({ project, file, variables }, []), host);
    return undefined;
  } catch (thrown) {
    if (thrown instanceof ComposeError) return describeComposeError(thrown);
    throw thrown;
  }
}

it("takes the name from the file or its variables, and keeps its spelling", () => {
  expect(declaredName({ file: web(), variables: "" })).toBeUndefined();
  expect(declaredName({ file: "name: [", variables: "" })).toBeUndefined();
  expect(declaredName({ file: web(), variables: "COMPOSE_PROJECT_NAME=blog" })).toBe("blog");
  const pasted = { project: "my-shop", file: `name: my_shop\n${web()}`, variables: "" };
  expect(loadPasted(pasted, [])).toMatchObject({ name: "my-shop", composeName: "my_shop" });
  expect(applyCommand(pasted)).toBe("tri apply -f compose.yaml");
  expect(applyCommand({ ...pasted, project: "other" })).toBe("tri apply -f compose.yaml -p other");
});

it.each([
  ["build: .", /^Line 4, column \d+: .*cannot build images\nFix: run `tri apply -f compose.yaml -p shop`/],
  ["volumes: [./data:/data]", /^Line 4, column \d+: .*cannot mount \.\/data/],
  ["volumes: [/srv/data:/data]", /cannot mount \/srv\/data/],
  ["env_file: app.env", /^Line 4, column \d+: \.\/app\.env: no such file\nFix: this page has only/],
  ["imagee: x", /^Line 4, column 5: /],
])("rejects %s", (keys, expected) => expect(errorOf(web(keys))).toMatch(expected));

it("rejects a volume that binds a folder, manifests, and the namespaces of the cluster", () => {
  const volumes = "volumes:\n  data:\n    driver_opts: {type: none, o: bind, device: /srv/data}";
  expect(errorOf(web("volumes: [data:/data]") + volumes)).toContain("cannot mount /srv/data");
  expect(errorOf("apiVersion: v1\nkind: Pod")).toContain("Kubernetes manifests");
  expect(errorOf(web(), { project: "kube-system" })).toContain("namespace of the cluster itself");
});

it("accepts paths of the node, and the variables as .env", () => {
  expect(errorOf(web("volumes: [/proc:/host/proc:ro]"))).toBeUndefined();
  expect(errorOf(web("env_file: .env"), { variables: "A=1" })).toBeUndefined();
  expect(errorOf(web(), { variables: 'A=1\nB="' })).toMatch(/^Variables, line 2/);
});

it("rejects a loopback port only if the cluster may be a local one", () => {
  const file = web('ports: ["127.0.0.1:8080:80"]');
  expect(errorOf(file)).toBeUndefined();
  expect(errorOf(file, { host: "127.0.0.1" })).toMatch(/^Line 4.*local cluster/);
  expect(errorOf(web('ports: ["8080:80"]'), { host: "127.0.0.1" })).toBeUndefined();
});
