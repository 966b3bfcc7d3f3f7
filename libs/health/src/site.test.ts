import { HEALTH_PROBE, type KubeObject, type Pod } from "@trireme/api";
import { NGINX_PREFIX } from "@trireme/contracts";
import { expect, it } from "vitest";
import { GRADE, type Send, internalSitesOf, probesOf, sitesOf, visit } from "./site.ts";

const service = (name: string, spec = {}) => ({
  kind: "Service",
  metadata: { name },
  spec: { selector: { app: name }, ports: [{ port: 80, targetPort: 8080 }], ...spec },
});
function ingress(host: string, path: string, name: string, annotations = {}) {
  const paths = [{ path, backend: { service: { name, port: { number: 80 } } } }];
  return { kind: "Ingress", metadata: { name, annotations }, spec: { rules: [{ host, http: { paths } }] } };
}
const pod = (name: string, annotations = {}): Pod => ({
  metadata: { name, labels: { app: name }, annotations },
  spec: { containers: [] },
  status: { conditions: [{ type: "ContainersReady", status: "True" }] },
});

const SITES = sitesOf([
  ingress("shop.test", "/", "web"),
  ingress("shop.test", "/api", "api"),
  ingress("admin.test", "/", "api"),
  ingress("shop.test", "/old(/|$)(.*)", "web", { [`${NGINX_PREFIX}rewrite-target`]: "/v1/$2" }),
  service("web"),
  service("api"),
]);

/** Opens a site whose first response is a redirect, and whose second is 500. Returns the requests and the grade. */
async function follow(location: string): Promise<[string, number]> {
  const requests: string[] = [];
  const send: Send = async ({ path, pod: { metadata } }) =>
    requests.push(metadata.name + path) === 1 ? { status: 302, location } : { status: 500 };
  const { grade } = await visit(probesOf(pod("web"), SITES)[0]!, SITES, send);
  return [requests.join(" "), grade];
}

it.each([
  ["login?next=/", "web/login?next=/"],
  ["https://shop.test/apis", "web/apis"],
  ["//shop.test/old/users", "web/v1/users"],
  ["/%2e%2e/%2e%2e/exec", "web/exec"],
])("follows a redirect to %s", async (location, request) => {
  expect(await follow(location)).toEqual([`web/ ${request}`, GRADE.error]);
});

it.each([
  "http://admin.test/jobs/run?command=marker",
  "/api/users",
  "http://169.254.169.254/",
  "http://shop.test@other.test/",
  "http://shop.test:6443/",
  "file://shop.test/etc",
  "/..%2f..%2fexec",
  "http://[",
])("takes a redirect to %s for an answer, and sends nothing there", async (location) => {
  expect(await follow(location)).toEqual(["web/", GRADE.answer]);
});

it("does not take endless redirects for an answer", async () => {
  const looping = visit(probesOf(pod("web"), SITES)[0]!, SITES, async () => ({ status: 301, location: "/" }));
  expect((await looping).grade).toBe(GRADE.refusal);
});

it("applies the check of a pod only to its first port, and ignores one that leaves the proxy", () => {
  const objects: KubeObject[] = [service("web", { type: "LoadBalancer", ports: [{ port: 80 }, { port: 9100 }] })];
  const paths = (check: string) =>
    probesOf(pod("web", { [HEALTH_PROBE]: check }), sitesOf(objects)).map(({ path }) => path);
  expect(["/up 204", "/../exec", "false"].map(paths)).toEqual([["/up", "/"], ["/", "/"], []]);
});

it.each([
  ["its variables", {}, "localhost, .shop.test", 500],
  ["its check", { [HEALTH_PROBE]: "shop.test" }, "", 500],
  ["nothing", {}, "other.test", 400],
])("opens a published port with the host that %s names", async (_, annotations, value, status) => {
  const sites = sitesOf([service("web", { type: "NodePort" })]);
  const spec = { containers: [{ name: "web", env: [{ name: "ALLOWED_HOSTS", value }] }] };
  const send: Send = async ({ site }) => ({ status: site.host === "shop.test" ? 500 : 400 });
  const [probe] = probesOf({ ...pod("web", annotations), spec }, sites);
  expect(await visit(probe!, sites, send)).toMatchObject({ status, site: sites[0] });
});

it("has one internal site for each port without a route", () => {
  const alias = service("backend", { selector: { app: "api" } });
  const objects = [ingress("shop.test", "/", "web"), service("web"), alias, service("api")];
  expect(internalSitesOf(objects).map(({ host }) => host)).toEqual(["api:80"]);
});
