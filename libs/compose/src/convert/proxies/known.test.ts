/**
 * Goal: a setting of a reverse proxy stops the conversion unless it is translated or harmless. Method: add one setting to
 * an ordinary project, through each source that the proxy reads.
 */
import { UNRESTRICTED } from "@trireme/api";
import { restrictionsOf } from "@trireme/contracts";
import { describe, expect, it } from "vitest";
import { projectOf } from "../../../testing/project.ts";
import { convert } from "../../index.ts";
import { ingressesOf } from "../ingress.ts";

type Keys = Record<string, unknown>;

interface Change {
  readonly proxy?: Keys;
  readonly web?: Keys;
  readonly flags?: readonly string[];
  readonly labels?: readonly string[];
  /** The proxy's further mounts. */
  readonly mounts?: readonly string[];
  readonly files?: Record<string, string>;
  readonly top?: Keys;
}

const USER = `ada:$apr1$salt$${"a".repeat(22)}`;
const ROUTER = "traefik.http.routers.a";
const MIDDLEWARE = "traefik.http.middlewares.m";
const ORDINARY = {
  traefik: {
    image: "traefik:v3",
    flags: ["--providers.docker", "--entrypoints.web.address=:80", "--entrypoints.websecure.address=:443"],
    labels: [`${ROUTER}.rule=Host(\`a.test\`)`],
  },
  caddy: {
    image: "lucaslorentz/caddy-docker-proxy",
    flags: [],
    labels: ["caddy=a.test", "caddy.reverse_proxy={{upstreams}}"],
  },
  nginx: { image: "nginxproxy/nginx-proxy", flags: [], labels: [] },
};
type Kind = keyof typeof ORDINARY;

function ingressesWith(kind: Kind, { files, flags = [], labels = [], mounts = [], proxy, top, web }: Change) {
  const command = [...ORDINARY[kind].flags, ...flags];
  const services = {
    proxy: {
      image: ORDINARY[kind].image,
      ...(command.length > 0 && { command }),
      ports: ["80:80", "443:443"],
      volumes: ["/var/run/docker.sock:/var/run/docker.sock", ...mounts],
      ...proxy,
    },
    web: {
      image: "app",
      expose: [80],
      environment: kind === "nginx" ? ["VIRTUAL_HOST=a.test"] : [],
      labels: [...ORDINARY[kind].labels, ...labels],
      ...web,
    },
  };
  const text = JSON.stringify({ services, volumes: { data: {} }, ...top }).replaceAll("$", "$$$$");
  return ingressesOf(convert(projectOf(text, files), { target: "trireme" }).objects);
}

/** Returns the restrictions of each Ingress. */
const served = (kind: Kind, change: Change): string[] =>
  ingressesWith(kind, change).map(({ metadata }) => restrictionsOf(metadata.annotations).join() || "open");

const file = (target: string, text: string, flags: string[] = []): Change => ({
  mounts: [`./mounted:${target}`],
  files: { mounted: text },
  flags,
});
const dynamic = (name: string, text: string): Change => file(`/d/${name}`, text, ["--providers.file.directory=/d"]);
const middleware = (...options: string[]): Change => ({
  labels: [`${ROUTER}.middlewares=m`, ...options.map((one) => `${MIDDLEWARE}.${one}`)],
});

describe.each(["traefik", "caddy", "nginx"] as const)("the container of %s", (kind) => {
  const closed = (network: Keys): Change => ({ top: { networks: { default: network } } });
  it.each<[string, Change, string]>([
    ["one port with an address", { proxy: { ports: ["80:80", "100.64.0.1:443:443"] } }, "would become public"],
    ["only UDP on all addresses", { proxy: { ports: ["80:80", "[::1]:443:443", "443:443/udp"] } }, "become public"],
    ["no port, as behind a tunnel", { proxy: { ports: [] } }, "publishes no port"],
    ["an internal network", closed({ internal: true }), "would become public"],
    [
      "a network with an address for its ports",
      closed({ driver_opts: { "com.docker.network.bridge.host_binding_ipv4": "10.0.0.1" } }),
      "would become public",
    ],
    ["an image that is built", { proxy: { build: "." } }, "cannot be read"],
    ["the volumes of another service", { proxy: { volumes_from: ["web"] } }, "these volumes"],
    ["a profile that is not active", { proxy: { profiles: ["prod"] } }, "its profile is not active"],
    ["no port for its routes", { proxy: { ports: ["2019:2019"] } }, "would be open to everyone"],
    ["a script", { proxy: { entrypoint: "/start.sh" } }, "may restrict access"],
  ])("stops with %s", (_, change, message) => expect(() => served(kind, change)).toThrow(message));

  it.each<Keys>([
    {},
    { ports: ["0.0.0.0:80:80", "443:443", "127.0.0.1:443:443"] },
    { ports: [], network_mode: "host" },
  ])("is replaced with %j", (proxy) => expect(served(kind, { proxy })).toEqual(["open"]));

  it("is replaced if only one of its networks is internal", () => {
    const change = { proxy: { networks: ["back", "default"] }, top: { networks: { back: { internal: true } } } };
    expect(served(kind, change)).toEqual(["open"]);
  });
});

describe("Traefik", () => {
  it.each([
    "log.level=DEBUG",
    "accesslog",
    "accesslog.filters.statuscodes=400-499",
    "metrics.prometheus.buckets=0.1,0.3",
    "tracing.otlp.http.endpoint=http://collector",
    "ping",
    "api.insecure=true",
    "global.sendAnonymousUsage=false",
    "serversTransport.insecureSkipVerify=true",
    "certificatesresolvers.le.acme.httpchallenge.entrypoint=web",
    "core.defaultRuleSyntax=v2",
    "experimental.plugins.unused.version=v1",
    "entrypoints.websecure.http3",
    "entrypoints.websecure.http.tls.domains[0].main=a.test",
    "entrypoints.websecure.transport.respondingTimeouts.readTimeout=0",
    "entrypoints.web.forwardedHeaders.trustedIPs=10.0.0.0/8",
    "entrypoints.metrics.address=127.0.0.1:8082",
    "providers.docker.network=edge",
    "providers.docker.endpoint=tcp://socket:2375",
    "providers.file.watch=true",
  ])("ignores the option %s", (flag) => expect(served("traefik", { flags: [`--${flag}`] })).toEqual(["open"]));

  it.each<Change>([
    { labels: ["traefik.enable=true", "traefik.docker.network=edge", "traefik.port=80"] },
    { labels: ["traefik.http.services.a.loadbalancer.healthcheck.path=/up", `${ROUTER}.tls.domains[0].main=a.test`] },
    { labels: ["traefik.zone=a"], flags: ["--providers.docker.constraints=Label(`traefik.zone`,`a`)"] },
    { labels: ["traefik.http.middlewares.unused.forwardauth.address=http://sso"] },
    ...["retry.attempts=2", "inflightreq.amount=9", "errors.status=500", "headers.isDevelopment=false"].map((one) =>
      middleware(one),
    ),
    { proxy: { ports: ["80:80", "443:443", "127.0.0.1:8080:8080"] }, mounts: ["data:/letsencrypt"] },
    { proxy: { environment: ["TRAEFIK_DOMAIN=a.test", "CF_DNS_API_TOKEN=1"] } },
    dynamic("tls.yml", "tls: {certificates: [{certFile: /a}], options: {default: {minVersion: VersionTLS12}}}"),
    dynamic("empty.yml", "# Nothing yet.\n"),
    file("/etc/traefik/traefik.yml", "api:\nhttp: {middlewares: {}}", ["--providers.file.directory=/etc/traefik"]),
  ])("serves the route with %j", (change) => expect(served("traefik", change)).toEqual(["open"]));

  const LAN = 'http.middlewares.lan.ipAllowList = { sourceRange = ["10.0.0.0/8"] }';
  const lan = dynamic("lan.toml", LAN);
  it.each<[string, Change]>([
    [
      "an inline table",
      {
        mounts: ["./static:/etc/traefik/traefik.toml", "./lan:/lan.toml"],
        files: {
          static: `providers.file.filename = "/lan.toml"\n[entryPoints]\nweb = { http = { middlewares = ["lan@file"] } }`,
          lan: LAN,
        },
      },
    ],
    [
      "a repeated flag",
      {
        ...lan,
        labels: [`${MIDDLEWARE}.compress=true`],
        flags: [...lan.flags!, ...["lan@file", "m"].map((name) => `--entrypoints.web.http.middlewares=${name}`)],
      },
    ],
    [
      "a file that hides another",
      {
        mounts: ["./etc:/etc/traefik", "./static:/etc/traefik/traefik.yml"],
        labels: [`${MIDDLEWARE}.ipallowlist.sourcerange=10.0.0.0/8`],
        files: { "etc/traefik.yml": "api: {}", static: "entryPoints: {web: {http: {middlewares: [m]}}}" },
      },
    ],
  ])("keeps the allow list of %s", (_, change) => expect(served("traefik", change)).toEqual(["allow_list"]));

  it.each<Change>([{ flags: ["--providers.docker.exposedByDefault=0"] }, { labels: ["traefik.enable="] }])(
    "gives no route with %j",
    (change) => expect(served("traefik", change)).toEqual([]),
  );

  const blocked = ["rule=Host(`a.test`) && PathPrefix(`/admin`)", "service=noop@internal"];
  it.each<[Change, string]>([
    [{ flags: ["--entrypoints.web.future=1"] }, "option entrypoints.web.future"],
    [{ flags: ["--entrypoints.web.proxyProtocol.insecure"] }, "proxyprotocol"],
    [{ flags: ["--providers.redis"] }, "providers.redis"],
    [{ proxy: { environment: ["TRAEFIK_PROVIDERS_HTTP_ENDPOINT=http://a"] } }, "providers.http.endpoint"],
    [file("/etc/traefik/traefik.yml", "future: {a: 1}"), "option future.a"],
    [file("/root/.config/traefik.toml", "future = { a = 1 }"), "option future.a"],
    [file("/etc/traefik/traefik.toml", "a = {"), "not valid TOML"],
    [{ flags: ["--configFile=/a.yml"] }, "is not mounted"],
    [{ mounts: ["data:/etc/traefik"] }, "only Docker has its content"],
    [{ mounts: ["./missing.yml:/etc/traefik/traefik.yml"] }, "does not exist"],
    [{ mounts: ["data:/d"], flags: ["--providers.file.directory=/d"] }, "only Docker has its content"],
    [dynamic("large.yml", " ".repeat(2 ** 20 + 1)), "at most 1 MiB"],
    [dynamic("a.yml", "# {{ if true }}\ntls: {}\n# {{ end }}"), "is a template"],
    [dynamic("a.yml", "tls: {options: {default: {future: 1}}}"), "tls.options.default.future"],
    [dynamic("a.yml", "http: {routers: {b: {service: noop@internal}}}"), "router b@file would be lost"],
    [{ labels: [`${ROUTER}.parentRefs=b`] }, "label traefik.http.routers.a.parentrefs"],
    [{ labels: ["traefik.http.services.a.middlewares=m"] }, "label traefik.http.services.a.middlewares"],
    [{ labels: [`traefik.frontend.auth.basic=${USER}`] }, "label traefik.frontend.auth.basic"],
    [{ labels: [`${ROUTER}.middlewares=a`, `${ROUTER}.Middlewares=b`] }, "is set twice"],
    [{ labels: blocked.map((one) => `traefik.http.routers.b.${one}`) }, "it keeps requests from router a"],
    [middleware("headers.allowedHosts=b.test"), "headers.allowedhosts"],
    [middleware("ipallowlist.sourcerange=10.0.0.0/8", "ipallowlist.future=1"), "ipallowlist.future"],
    [middleware("replacepathregex.regex=^/admin.*", "replacepathregex.replacement=/"), "an expression"],
    [middleware("redirectregex.regex=^http://a.test/admin/(.*)", "redirectregex.replacement=/$1"), "an expression"],
    [middleware("replacepath.path=a b"), "has a path"],
    [
      {
        proxy: { ports: [], network_mode: "host" },
        flags: ["--entrypoints.websecure.address=100.64.0.1:443"],
        labels: [`${ROUTER}.entrypoints=websecure`],
      },
      "look private",
    ],
    [{ proxy: { ports: ["8080:8080"], command: ["--providers.docker"] } }, "look private"],
    [{ proxy: { ports: ["80:80"] }, labels: [`${ROUTER}.tls=true`] }, "look private"],
  ])("stops, case %#", (change, message) => expect(() => served("traefik", change)).toThrow(message));

  it.each([
    ["/admin", "redirectscheme.scheme=https"],
    ["/admin/", `basicauth.users=${USER}`],
  ])("stops if the excluded /admin has only a router for %s with %s", (path, option) => {
    const labels = [
      "traefik.http.routers.b.rule=Host(`a.test`) && !PathPrefix(`/admin`)",
      `${ROUTER}.rule=Host(\`a.test\`) && PathPrefix(\`${path}\`)`,
      ...middleware(option).labels!,
    ];
    expect(() => served("traefik", { web: { labels } })).toThrow("excludes /admin");
  });
});

describe("caddy-docker-proxy", () => {
  it.each<Change>([
    { proxy: { labels: ["caddy.email=a@a.test", "caddy.servers.metrics=", "caddy.log.level=INFO"] } },
    { proxy: { environment: ["CADDY_INGRESS_NETWORKS=edge", "CADDY_DOCKER_POLLING_INTERVAL=5s"] } },
    { flags: ["docker-proxy", "--ingress-networks", "edge"], mounts: ["data:/data"] },
    { labels: ["caddy.log=", "caddy.tls.dns=ovh", "caddy.reverse_proxy.flush_interval=-1"] },
    { labels: ["caddy.reverse_proxy.header_up=X-Real-IP {remote_host}"] },
  ])("serves the route with %j", (change) => expect(served("caddy", change)).toEqual(["open"]));

  it.each<[Change, string]>([
    [{ proxy: { labels: ["caddy.default_bind=100.64.0.1"] } }, "global option default_bind"],
    [{ proxy: { labels: ["caddy.servers.listener_wrappers.future="] } }, "servers.listener_wrappers"],
    [{ proxy: { environment: ["CADDY_DOCKER_LABEL_PREFIX=public"] } }, "label-prefix"],
    [{ proxy: { ports: ["80:80"] } }, "does not publish its port 443"],
    [
      { labels: ["caddy.route.reverse_proxy={{upstreams}}", `caddy.route.basic_auth.${USER.replace(":", "=")}`] },
      "a block with basic_auth gets the requests",
    ],
    [file("/etc/caddy/Caddyfile", ""), "would be lost"],
    [{ labels: ["caddy.tls.import=mutual"] }, "directive tls"],
    [{ labels: ["caddy.reverse_proxy.method=GET"] }, "method of reverse_proxy"],
    [{ labels: ["caddy.reverse_proxy.header_up=-X-User"] }, "header_up of reverse_proxy"],
    [{ labels: ["caddy.redir=/admin* https://{host} x/"] }, "this redirect"],
  ])("stops with %j", (change, message) => expect(() => served("caddy", change)).toThrow(message));

  it("imports all parts of a snippet", () => {
    const labels = ["caddy.import=s", "caddy_1=(s)", "caddy_1.encode=gzip"];
    const proxy = { labels: ["caddy=(s)", `caddy.basic_auth.${USER.replace(":", "=")}`] };
    expect(served("caddy", { labels, proxy })).toEqual(["password"]);
  });
});

describe("nginx-proxy", () => {
  const vhost = (text: string): Change => file("/etc/nginx/vhost.d/a.test", text);
  it.each<Change>([
    vhost('client_max_body_size 1g; # deny all;\nadd_header A "b; c";\nproxy_set_header Host $host;'),
    vhost("location ^~ /.well-known/acme-challenge/ {\n auth_basic off;\n allow all;\n}"),
    file("/etc/nginx/vhost.d/b.test", "deny all;"),
    file("/etc/nginx/conf.d/a.conf", "proxy_read_timeout 300; server_tokens off; access_log off;"),
    { mounts: ["data:/etc/nginx/certs", "./html:/usr/share/nginx/html"] },
    { proxy: { environment: ["DEFAULT_HOST=a.test", "ENABLE_IPV6=true", "LOG_JSON=true", "HTTP_PORT=80"] } },
    { proxy: { environment: ["HTTP_PORT=8080"], ports: ["80:8080"] } },
    { labels: ["com.github.nginx-proxy.nginx-proxy.keepalive=auto"] },
  ])("serves the route with %j", (change) => expect(served("nginx", change)).toEqual(["open"]));

  it.each<[Change, string]>([
    [vhost("include /etc/nginx/office.conf;"), "include in /etc/nginx/vhost.d/a.test"],
    [vhost('add_header A "#"; deny all;'), "deny in"],
    [vhost("if ($remote_addr != 10.0.0.1) { return 302 /; }"), "if in"],
    [file("/etc/nginx/conf.d/a.conf", "set_real_ip_from 0.0.0.0/0;"), "set_real_ip_from in"],
    [file("/etc/nginx/proxy.conf", "deny all;"), "deny in"],
    [file("/etc/nginx/nginx.conf", ""), "content of /etc/nginx/nginx.conf"],
    [file("/app/nginx.tmpl", ""), "content of /app/nginx.tmpl"],
    [{ mounts: ["data:/etc/nginx/vhost.d"] }, "only Docker has its content"],
    [{ mounts: ["./missing:/etc/nginx/htpasswd"] }, "does not exist"],
    [{ proxy: { environment: ["HTTPS_PORT=100.64.0.1:443"] } }, "variable HTTPS_PORT"],
    [{ proxy: { environment: ["FUTURE=1"] } }, "variable FUTURE"],
    [{ web: { environment: ["VIRTUAL_HOST=a.test", "EXTERNAL_HTTP_PORT=81"] } }, "a port of its own"],
    [{ labels: ["com.github.nginx-proxy.nginx-proxy.ssl_verify_client=on"] }, "ssl_verify_client"],
  ])("stops with %j", (change, message) => expect(() => served("nginx", change)).toThrow(message));
});

describe("the settings for another proxy", () => {
  const caddy = [...ORDINARY.caddy.labels, `caddy.basic_auth.${USER.replace(":", "=")}`];
  const traefik = [...ORDINARY.traefik.labels, ...middleware(`basicauth.users=${USER}`).labels!];
  const environment = ["VIRTUAL_HOST=pi.hole"];

  it("give no route beside the project's own proxy", () => {
    expect(served("traefik", { web: { environment, labels: [] } })).toEqual([]);
    const htpasswd = file("/etc/nginx/htpasswd/a.test", USER);
    expect(served("nginx", { ...htpasswd, labels: ORDINARY.traefik.labels })).toEqual(["password"]);
  });

  it.each<Keys>([
    { labels: traefik, environment },
    { labels: [...traefik, ...ORDINARY.caddy.labels] },
    { labels: [...caddy, ...ORDINARY.traefik.labels, `${ROUTER}.tls=true`] },
  ])("bypass no password if the proxy belongs to another project, case %#", (web) => {
    expect(served("traefik", { top: { services: { web: { image: "app", ...web } } } })).toEqual(["password"]);
  });
});

describe("x-trireme.host on a service with a restricted route", () => {
  const withHost = (change: Change, keys: Keys = {}): Change => ({
    ...change,
    web: { ...change.web, "x-trireme": { host: "b.test", ...keys } },
  });

  it.each<[Kind, string, Change]>([
    ["traefik", "password", middleware(`basicauth.users=${USER}`)],
    ["traefik", "allow_list", middleware("ipallowlist.sourcerange=10.0.0.0/8")],
    ["caddy", "password", { labels: [`caddy.basic_auth.${USER.replace(":", "=")}`] }],
    ["nginx", "password", file("/etc/nginx/htpasswd/a.test", USER)],
    ["nginx", "allow_list", { web: { environment: ["VIRTUAL_HOST=a.test", "NETWORK_ACCESS=internal"] } }],
  ])("of %s needs the key %s", (kind, key, change) => {
    expect(() => served(kind, withHost(change))).toThrow("x-trireme.host replaces it, and has no");
    expect(ingressesWith(kind, withHost(change, { [key]: "none" }))).toMatchObject([
      { metadata: { annotations: { [UNRESTRICTED]: key } }, spec: { rules: [{ host: "b.test" }] } },
    ]);
    const withPassword = () => served(kind, withHost(change, { password: "LOGIN" }));
    if (key === "password") expect(withPassword()).toEqual(["password"]);
    else expect(withPassword).toThrow("has no allow list");
  });

  it("needs both keys for a setting that is not known", () => {
    const change = middleware("forwardauth.address=http://sso");
    expect(() => served("traefik", withHost(change, { password: "LOGIN" }))).toThrow("forwardauth");
    expect(served("traefik", withHost(change, { password: "LOGIN", allow_list: "none" }))).toEqual(["password"]);
  });

  it("does not drop the restrictions that its labels give to another service", () => {
    const login = {
      image: "app",
      expose: [80],
      "x-trireme": { host: "b.test", password: "LOGIN", allow_list: "none" },
    };
    const beside = (kind: Kind, labels: string[]): Change => ({
      top: { services: { login: { ...login, labels }, web: { image: "app", labels: ORDINARY[kind].labels } } },
    });
    const site = ["caddy=a.test", `caddy.basic_auth.${USER.replace(":", "=")}`];
    expect(served("caddy", beside("caddy", site))).toEqual(["password", "password"]);
    const router = ["rule=PathPrefix(`/admin`)", "service=web", "middlewares=m"];
    const labels = [...router.map((one) => `traefik.http.routers.b.${one}`), `${MIDDLEWARE}.basicauth.users=${USER}`];
    expect(() => served("traefik", beside("traefik", labels))).toThrow("has no password");
  });

  it("accepts no allow list of its own", () => {
    expect(() => served("traefik", withHost({}, { allow_list: "10.0.0.0/8" }))).toThrow("invalid value");
  });
});
