/**
 * Goal: the settings of reverse proxies become Ingresses that route and restrict as the proxy did. Method: convert a project,
 * plan its Ingresses as the ingress proxy does, and compare the routes.
 */
import { type Ingress, type Secret, type Service, fromBase64 } from "@trireme/api";
import { DNS_ALIASES, INGRESS_PROXY_HOST, NETWORKS, planIngresses } from "@trireme/contracts";
import { describe, expect, it } from "vitest";
import { projectOf } from "../../../testing/project.ts";
import { type ConvertOptions, type ImageInfo, convert } from "../../index.ts";

type Services = Record<string, Record<string, unknown>>;

const SOCKET = "/var/run/docker.sock:/var/run/docker.sock:ro";
const USER = `ada:$apr1$salt$${"a".repeat(22)}`;

function converted(services: Services, files: Record<string, string> = {}, options: Partial<ConvertOptions> = {}) {
  const all = Object.entries(services).map(([key, service]) => [
    key,
    { ...(!service["build"] && { image: "app" }), ...service },
  ]);
  const text = JSON.stringify({
    services: Object.fromEntries(all),
    volumes: { certs: {} },
    networks: { edge: { external: true } },
  });
  const result = convert(projectOf(text.replaceAll("$", "$$$$"), files), { target: "trireme", ...options });
  const ofKind = <T>(kind: string): T[] => result.objects.filter((one) => one.kind === kind) as T[];
  const ingresses = ofKind<Ingress>("Ingress");
  const plan = planIngresses(ingresses, (_, name) =>
    ofKind<Service>("Service").find(({ metadata }) => metadata.name === name),
  );
  expect(plan.problems.map(({ message }) => message)).toEqual([]);
  const entries = plan.routes.map(({ host, isExact, isPartial, path, target }) => {
    const { backend, options: own } = plan.targets.find(({ name }) => name === target)!;
    const scheme = own.redirectsAll
      ? "https"
      : !plan.hosts.get(host)
        ? "http"
        : own.redirectsTls === false
          ? "both"
          : "https";
    const url = `${scheme}://${host}${path}${isExact ? "$" : isPartial ? "*" : ""}`;
    const to = own.redirect
      ? own.redirect.url + (own.redirect.keepsPath ? "..." : "")
      : `${backend?.service.metadata.name}:${backend?.port.port}${own.rewrite?.path ?? ""}`;
    return {
      url,
      own,
      line: `${url} ${to}${own.authSecret ? " auth" : ""}${own.sources ? ` ${own.sources.join(",")}` : ""}`,
    };
  });
  return {
    ...result,
    ingresses,
    secrets: ofKind<Secret>("Secret").map(({ data }) =>
      new TextDecoder().decode(fromBase64(data?.["auth"] ?? "")).trim(),
    ),
    routes: entries.map(({ line }) => line).toSorted(),
    options: entries[0]?.own,
    ignored: result.report.flatMap(({ outcome, reason }) => (outcome === "ignored" ? reason : [])),
    proxyNames: ofKind<Service>("Service").flatMap(({ metadata, spec }) =>
      spec.externalName === INGRESS_PROXY_HOST ? metadata : [],
    ),
    kept: result.services.map(({ key }) => key),
  };
}

/** A service with labels, in which `r.`, `m.` and `s.` abbreviate routers, middlewares and services. */
function labelled(...labels: string[]): Record<string, unknown> {
  const kinds: Record<string, string> = { r: "routers", m: "middlewares", s: "services" };
  return {
    expose: [80],
    labels: labels.map((label) => label.replace(/^([rms])\./, (_, kind: string) => `traefik.http.${kinds[kind]}.`)),
  };
}

const traefik = (...flags: string[]) => ({
  image: "traefik:v3",
  command: ["--providers.docker", ...flags],
  ports: ["80:80", "443:443"],
  volumes: [SOCKET],
});
const HOST_RULE = "r.a.rule=Host(`a.test`)";
const withMiddleware = (...options: string[]) =>
  converted({ web: labelled(HOST_RULE, "r.a.middlewares=x", ...options.map((one) => `m.x.${one}`)) });

describe("Traefik's routers", () => {
  it.each([
    ["Host(`A.test`, `b.test`)", ["http://a.test/", "http://b.test/"]],
    ["(Host(`a.test`) || Host(`b.test`)) && PathPrefix(`/x`)", ["http://a.test/x*", "http://b.test/x*"]],
    ['Path("/x") && Host("a.test") || Host(`b.localhost`)', ["http://a.test/x$", "http://b.localhost/"]],
    ["PathPrefix(`/x{regex:$|/.*}`)", ["http://*/x"]],
    ["HostRegexp(`^.+\\.a\\.test$`)", ["http://*.a.test/"]],
  ])("converts %s", (rule, urls) => {
    expect(converted({ web: labelled(`r.a.rule=${rule}`) }).routes).toEqual(urls.map((url) => `${url} web:80`));
  });

  it.each([
    "Host(`a.test`) && Header(`A`, `b`)",
    "Host(``)",
    "Host(`a.test`",
    "Host(`a.test`) && !PathPrefix(`/admin`)",
    "PathRegexp(`a`)",
  ])("rejects %s", (rule) => expect(() => converted({ web: labelled(`r.a.rule=${rule}`) })).toThrow("proxy cannot"));

  it.each([
    [["r.a.tls.certresolver=le"], "https"],
    [["r.a.entryPoints=websecure"], "https"],
    [["r.a.entrypoints=web", "r.a.tls=false"], "http"],
    [["r.b.rule=Host(`a.test`)", "r.b.tls=true"], "both"],
    [["r.b.rule=Host(`a.test`)", "r.b.tls=true", "r.a.middlewares=defined-elsewhere"], "https"],
    [["r.a.middlewares=x", "m.x.redirectscheme.scheme=https"], "https"],
  ])("serves %j with %s", (labels, scheme) => {
    expect(converted({ web: labelled(HOST_RULE, ...labels) }).routes).toEqual([`${scheme}://a.test/ web:80`]);
  });

  it.each([
    ["dnsChallenge.provider=ovh", ["r.a.tls.certresolver=LE"], [], 1],
    ["dnsChallenge=true", [], ["--entrypoints.websecure.http.tls.certresolver=le"], 1],
    ["httpChallenge.entrypoint=web", ["r.a.tls.certresolver=le"], [], 0],
  ])("warns of a resolver with %s only for the DNS challenge", (challenge, labels, flags, count) => {
    const proxy = traefik(`--certificatesresolvers.le.acme.${challenge}`, ...flags);
    const { ignored } = converted({ proxy, web: labelled(HOST_RULE, ...labels) });
    expect(ignored.filter((reason) => reason.includes("DNS challenge"))).toHaveLength(count);
  });

  it("takes the port from the labels, or else the lowest of the image", () => {
    const imagesWith = (...ports: number[]) => ({
      images: new Map([
        [
          "web",
          {
            reference: "app",
            volumes: [],
            user: "",
            architectures: ["amd64"],
            healthcheck: undefined,
            ports: ports.map((port) => ({ port, protocol: "TCP" })),
          } satisfies ImageInfo,
        ],
      ]),
    });
    const web = { deploy: { labels: labelled(HOST_RULE)["labels"] }, restart: "no" };
    expect(converted({ web }, {}, imagesWith(9000, 3000))).toMatchObject({
      routes: ["http://a.test/ web:3000"],
      services: [{ kind: "Deployment" }],
    });
    expect(() => converted({ web }, {}, imagesWith())).toThrow("exposes no port");
    const other = labelled("s.b.loadbalancer.server.port=81", "s.b.loadbalancer.server.scheme=https");
    expect(converted({ web: labelled(HOST_RULE, "r.a.service=b@docker"), other })).toMatchObject({
      routes: ["http://a.test/ other:81"],
      options: { protocol: "HTTPS" },
    });
  });

  it("shares a host and its certificate between services, in the order of their priorities", () => {
    const api = labelled("r.b.rule=Host(`a.test`) && PathPrefix(`/api`)", "r.b.tls=true");
    const web = (...more: string[]) =>
      labelled("r.a.rule=Host(`a.test`) && !PathPrefix(`/api`)", "r.a.tls=true", ...more);
    const { ingresses, routes } = converted({ api, web: web() });
    expect(routes).toEqual(["https://a.test/ web:80", "https://a.test/api* api:80"]);
    expect(ingresses.flatMap(({ spec }) => spec?.tls?.flatMap(({ secretName }) => secretName ?? []))).toEqual([
      "a.test-tls",
    ]);
    expect(converted({ api, web: labelled(HOST_RULE, "r.a.tls=true", "r.a.priority=99") })).toMatchObject({
      routes: ["https://a.test/ web:80"],
      ignored: ["router b: router a receives its requests"],
    });
  });

  it("does not serve the router of an entry point that redirects", () => {
    const proxy = traefik("--entrypoints.web.http.redirections.entrypoint.to=websecure");
    const plain = ["r.b.rule=Host(`a.test`) && PathPrefix(`/x`)", "r.b.entrypoints=web"];
    const web = labelled(HOST_RULE, "r.a.tls=true", "r.a.middlewares=x", `m.x.basicauth.users=${USER}`, ...plain);
    expect(converted({ proxy, web }).routes).toEqual(["https://a.test/ web:80 auth"]);
    expect(converted({ proxy, web: labelled(...plain) }).ignored).toEqual([
      "router b: it redirects to HTTPS, for which there is no route",
    ]);
  });

  it("gives no route to a service that the constraints may exclude", () => {
    const routesWith = (constraints: string): string[] =>
      converted({
        proxy: traefik(`--providers.docker.constraints=${constraints}`),
        a: labelled("r.a.rule=Host(`a.test`)", "tier=public"),
        b: labelled("r.b.rule=Host(`b.test`)"),
      }).routes;
    expect(routesWith("Label(`tier`, `public`)")).toEqual(["http://a.test/ a:80"]);
    for (const other of ["!Label(`tier`,`a`)", "Label(`a`,`b`) || Label(`c`,`d`)", "LabelRegex(`tier`,`p.*`)"])
      expect(() => routesWith(other)).toThrow("cannot be evaluated");
  });

  it("follows the proxy's options in its command, variables and files", () => {
    const options = [
      "entryPoints.web.address=:80",
      "entryPoints.web.http.redirections.entryPoint.to=s",
      "entryPoints.s.address=:443",
      "entryPoints.s.http.middlewares=lan@file",
      "providers.docker.exposedByDefault=false",
      "providers.file.directory=/rules",
    ];
    const files = {
      "rules/a.yml": "http: {middlewares: {lan: {ipAllowList: {sourceRange: [10.0.0.0/8]}}}}",
      "t.yml":
        'entryPoints: {web: {address: ":80", http: {redirections: {entryPoint: {to: s}}}}, s: {address: ":443", http: {middlewares: [lan@file]}}}\nproviders: {docker: {exposedByDefault: false}, file: {directory: /rules}}',
      "t.toml":
        '[entryPoints.web]\naddress = ":80"\n[entryPoints.web.http.redirections.entryPoint]\nto = "s"\n[entryPoints.s]\naddress = ":443" # TLS\nhttp.middlewares = [\n"lan@file",\n]\n[providers.docker]\nexposedByDefault = false\n[providers.file]\ndirectory = "/rules"',
    };
    const volumes = [SOCKET, "./rules:/rules"];
    for (const own of [
      { command: options.map((one) => `--${one}`).join(" ") },
      {
        environment: options.map(
          (one) => `TRAEFIK_${one.replace(/^[^=]*/, (key) => key.toUpperCase().replaceAll(".", "_"))}`,
        ),
      },
      { volumes: [...volumes, "./t.yml:/etc/traefik/traefik.yml"] },
      { volumes: [...volumes, "./t.toml:/c.toml"], command: "--configFile /c.toml" },
    ]) {
      const services = {
        proxy: { ...traefik(), command: [], volumes, ...own },
        web: labelled(HOST_RULE, "traefik.enable=true"),
        off: labelled("r.b.rule=Host(`b.test`)"),
      };
      expect(converted(services, files).routes).toEqual(["https://a.test/ web:80 10.0.0.0/8"]);
    }
  });
});

describe("Traefik's middlewares", () => {
  it.each([
    ["stripprefix.prefixes=/x,/y/", ["/ web:80", "/x web:80/", "/y web:80/"]],
    ["addprefix.prefix=/v1", ["/ web:80/v1/"]],
    ["ipwhitelist.sourcerange=10.0.0.1, fd00::/8", ["/ web:80 10.0.0.1/32,fd00::/8"]],
    [`basicauth.users=${USER}`, ["/ web:80 auth"]],
  ])("converts %s", (option, routes) => {
    expect(withMiddleware(option)).toMatchObject({
      routes: routes.map((route) => `http://a.test${route}`),
      ignored: [],
    });
  });

  it.each([
    ["^https?://(?:www\\.)?a\\.test/(.*)", "https://b.test/${1}", ["/ https://b.test..."]],
    ["^http://www\\.(.+)", "http://${1}", ["/ web:80"]],
    ["^(.*)://a.test/?$", "${1}://a.test/admin/", ["/ web:80", "/$ http://a.test/admin/"]],
    [
      "http://(.*)/.well-known/(?:card|cal)dav",
      "http://${1}/dav/",
      ["/ web:80", "/.well-known/caldav$ http://a.test/dav/", "/.well-known/carddav$ http://a.test/dav/"],
    ],
    ["^http://[^/]+/old/.*", "https://b.test/", ["/ web:80", "/old https://b.test/"]],
  ])("redirects %s to %s", (regex, replacement, routes) => {
    const result = withMiddleware(`redirectregex.regex=${regex}`, `redirectregex.replacement=${replacement}`);
    expect(result).toMatchObject({ routes: routes.map((route) => `http://a.test${route}`), ignored: [] });
  });

  it("converts headers and compression", () => {
    const headers = [
      "customRequestHeaders.X-A=1",
      "customResponseHeaders.Server=",
      "frameDeny=true",
      "STSSeconds=9",
      "stsPreload=true",
      "forceSTSHeader=true",
      "accessControlAllowOriginList=https://b.test",
    ];
    expect(withMiddleware(...headers.map((one) => `headers.${one}`)).options).toMatchObject({
      requestHeaders: [{ name: "x-a", value: "1" }],
      responseHeaders: [
        { name: "X-Frame-Options", value: "DENY" },
        { name: "Strict-Transport-Security", value: "max-age=9; preload" },
        { name: "server", value: "" },
      ],
      corsOrigins: ["https://b.test"],
      corsCredentials: false,
    });
    expect(withMiddleware("compress=true").options).toMatchObject({ compresses: true });
  });

  it.each([
    [["ratelimit.average=1"]],
    [["headers.customResponseHeaders.Content-Length=1"]],
    [["replacepathregex.regex=^/.well-known/ca(l|rd)dav", "replacepathregex.replacement=/dav/"]],
  ])("keeps the route without %j, and reports it", (options) => {
    expect(withMiddleware(...options)).toMatchObject({
      routes: ["http://a.test/ web:80"],
      ignored: [expect.stringContaining("router a")],
    });
  });

  it.each([
    "forwardauth.address=http://auth",
    "plugin.geoblock.enabled=true",
    "chain.middlewares=auth@file",
    "chain.middlewares=x",
    "basicauth.users=ada:password",
    `basicauth.users=ada:$2y$14$${"a".repeat(53)}`,
    "basicauth.usersfile=/users",
    "ipallowlist.sourcerange=",
    "ipallowlist.ipstrategy.depth=1",
  ])("refuses to serve a route without %s", (option) =>
    expect(() => withMiddleware(option)).toThrow("router a would be open to everyone"),
  );

  it.each(["r.a.entrypoints=internal", "r.a.tls.options=mtls@file"])("refuses %s", (label) => {
    expect(() => converted({ web: labelled(HOST_RULE, label) })).toThrow("would be open to everyone");
  });

  it("applies a chain of the proxy, and keeps hashes out of all objects but a Secret", () => {
    const proxy = {
      ...traefik(),
      ...labelled("m.all.chain.middlewares=auth,strip", "m.strip.stripprefix.prefixes=/admin"),
    };
    const web = labelled(
      HOST_RULE,
      "r.b.rule=Host(`a.test`) && PathPrefix(`/admin`)",
      "r.b.middlewares=all@docker",
      `m.auth.basicauth.users=${USER}`,
    );
    const { ingresses, objects, routes, secrets } = converted({ proxy, web });
    expect([routes, secrets]).toEqual([["http://a.test/ web:80", "http://a.test/admin* web:80/ auth"], [USER]]);
    expect(JSON.stringify(objects)).not.toContain("apr1");
    // Other controllers serve neither.
    expect(
      ingresses.map(({ metadata, spec }) => [
        spec?.ingressClassName,
        Object.keys(metadata.annotations ?? {})
          .find((key) => key.includes("/auth-"))
          ?.split("/")[1],
      ]),
    ).toEqual([
      ["trireme", "auth-secret"],
      ["trireme", "auth-partial-paths"],
    ]);
  });

  it("refuses paths that differ only in a slash if that would remove a restriction", () => {
    const rules = ["r.a.rule=PathPrefix(`/a`)", "r.b.rule=PathPrefix(`/a/`)"];
    expect(() => converted({ web: labelled(...rules, "r.a.middlewares=x", `m.x.basicauth.users=${USER}`) })).toThrow(
      "cannot distinguish",
    );
  });

  it("does not let an HTTP router or a specific host bypass a restriction", () => {
    const auth = [`m.auth.basicauth.users=${USER}`, "r.b.middlewares=auth"];
    const redirect = [
      "r.c.rule=Host(`a.test`) && PathPrefix(`/x`)",
      "r.c.entrypoints=web",
      "r.c.middlewares=up",
      "m.up.redirectscheme.scheme=https",
    ];
    expect(
      converted({ web: labelled(HOST_RULE, "r.b.rule=Host(`a.test`)", "r.b.tls=true", ...auth, ...redirect) }).routes,
    ).toEqual(["https://a.test/ web:80 auth"]);
    expect(converted({ web: labelled(HOST_RULE, "r.b.rule=PathPrefix(`/admin`)", ...auth) }).routes).toContain(
      "http://a.test/admin* web:80 auth",
    );
  });
});

describe("the proxy's service", () => {
  it("is left out with its helpers, dashboard, volumes and dependents' references", () => {
    const proxy = {
      ...traefik("--providers.docker.endpoint=tcp://socket:2375"),
      ...labelled("r.d.rule=Host(`t.test`)", "r.d.service=api@internal", "r.d.middlewares=sso@file"),
      ports: ["8080:80"],
      volumes: ["certs:/certs"],
    };
    const socket = { image: "tecnativa/docker-socket-proxy", volumes: [SOCKET] };
    const result = converted({
      proxy,
      socket,
      web: { ...labelled(HOST_RULE), depends_on: ["proxy"], networks: ["edge"] },
    });
    expect(result).toMatchObject({
      kept: ["web"],
      routes: ["http://a.test/ web:80"],
      ignored: [],
      inactive: [],
      ports: [],
    });
    expect(result.objects.map(({ kind }) => kind).toSorted()).toEqual([
      "Deployment",
      "Ingress",
      "Namespace",
      "NetworkPolicy",
      "Service",
      "Service",
    ]);
    expect(result.report.flatMap(({ reason, section }) => (section === "services.proxy" ? reason : []))).toEqual(
      expect.arrayContaining([
        expect.stringContaining("left out: it needs the Docker socket"),
        expect.stringContaining("nothing listens on 8080"),
        expect.stringContaining("dashboard"),
      ]),
    );
    expect(() => converted({ proxy, socket, web: { environment: ["DOCKER_HOST=tcp://socket:2375"] } })).toThrow(
      "services.socket.volumes[0]: the cluster has no Docker socket",
    );
  });

  it("is not left out together with routes that only it can serve", () => {
    expect(() => converted({ proxy: traefik(), db: labelled("traefik.tcp.routers.a.rule=HostSNI(`*`)") })).toThrow(
      "tcp router a would be lost",
    );
    const proxy = { ...traefik("--providers.file.filename=/a.yml"), volumes: [SOCKET, "./a.yml:/a.yml"] };
    expect(() => converted({ proxy }, { "a.yml": "http: {routers: {nas: {service: nas}}}" })).toThrow(
      "router nas@file would be lost",
    );
  });

  it("passes its names to the ingress proxy, except for those of other services", () => {
    const proxy = { ...traefik(), networks: { edge: { aliases: ["cloud.test", "tunnel"] } } };
    expect(converted({ proxy, tunnel: { command: "tunnel --url http://proxy" } })).toMatchObject({
      ignored: [],
      proxyNames: [
        { name: "proxy" },
        { name: "cloud-test", annotations: { [DNS_ALIASES]: "cloud.test", [NETWORKS]: "edge" } },
      ],
    });
  });

  it.each([
    ["http://user:secret@proxy:8080/api", "trireme"],
    ["proxy:5432", "trireme"],
    ["http://proxy", "kubernetes"],
  ] as const)("loses its name and is reported if a service connects to %s on %s", (url, target) => {
    const { ignored, proxyNames } = converted({ proxy: traefik(), app: { environment: { URL: url } } }, {}, { target });
    expect(ignored).toEqual([expect.stringContaining("proxy does not resolve")]);
    expect(proxyNames).toEqual([]);
  });

  it("stays if it has a static configuration", () => {
    expect(
      converted({ proxy: { image: "traefik", command: "--providers.file.filename=/a.yml" }, other: { image: "caddy" } })
        .kept,
    ).toEqual(["other", "proxy"]);
  });

  it("does not make private routes public", () => {
    const services = { proxy: { ...traefik(), ports: ["127.0.0.1:80:80"] }, web: labelled(HOST_RULE) };
    expect(() => converted(services)).toThrow("would become public");
    expect(converted(services, {}, { target: "local" }).routes).toHaveLength(1);
    const proxy = traefik("--entrypoints.ops.address=:9000");
    expect(() => converted({ proxy, web: labelled(HOST_RULE, "r.a.entrypoints=ops") })).toThrow("look private");
  });
});

describe("nginx-proxy", () => {
  const proxy = {
    image: "nginxproxy/nginx-proxy",
    ports: ["80:80", "443:443"],
    volumes: [
      "/var/run/docker.sock:/tmp/docker.sock",
      "./nginx/htpasswd:/etc/nginx/htpasswd",
      "./nginx/vhost.d:/etc/nginx/vhost.d",
    ],
  };
  const acme = { image: "nginxproxy/acme-companion", volumes: [SOCKET], volumes_from: ["proxy"] };
  const withVariables = (variables: string[], files = {}) =>
    converted(
      { proxy, acme, web: { environment: ["VIRTUAL_HOST=a.test", ...variables] } },
      { "nginx/htpasswd/.keep": "", "nginx/vhost.d/.keep": "", ...files },
    );

  it.each([
    [[], ["http://a.test/ web:80"]],
    [["LETSENCRYPT_HOST=a.test", "VIRTUAL_PORT=81"], ["https://a.test/ web:81"]],
    [["LETSENCRYPT_HOST=a.test", "HTTPS_METHOD=noredirect"], ["both://a.test/ web:80"]],
    [["VIRTUAL_PATH=/api/", "VIRTUAL_DEST=/"], ["http://a.test/api web:80/"]],
    [["NETWORK_ACCESS=internal"], ["http://a.test/ web:80 127.0.0.0/8,10.0.0.0/8,172.16.0.0/12,192.168.0.0/16"]],
    [
      ["VIRTUAL_HOST_MULTIPORTS={b.test: , c.test: {/x/: {port: 82}}}"],
      ["http://b.test/ web:80", "http://c.test/x/ web:82"],
    ],
  ])("converts %j", (variables, routes) =>
    expect(withVariables(variables)).toMatchObject({ routes, kept: ["web"], builds: [], ignored: [] }),
  );

  it("reads the users of a host, and refuses other restrictions", () => {
    expect(withVariables([], { "nginx/htpasswd/a.test": USER })).toMatchObject({
      routes: ["http://a.test/ web:80 auth"],
      secrets: [USER],
    });
    expect(() => withVariables([], { "nginx/vhost.d/a.test_location": "deny all;" })).toThrow("open to everyone");
    expect(withVariables([], { "nginx/vhost.d/default": "gzip on;" }).ignored).toHaveLength(1);
    expect(() => withVariables(["VIRTUAL_PROTO=fastcgi"])).toThrow("fastcgi");
  });

  it("names the ASCII form of a host", () => {
    expect(() => converted({ proxy, web: { environment: ["VIRTUAL_HOST=bücher.test"] } })).toThrow(
      expect.objectContaining({ fix: "write it as xn--bcher-kva.test" }),
    );
  });

  it("distinguishes a proxy in another project from an application's own variable", () => {
    const web = { environment: ["VIRTUAL_HOST=a.test"], ports: ["8080:80"] };
    expect([converted({ web }).routes, converted({ web: { ...web, networks: ["edge"] } }).routes]).toEqual([
      [],
      ["http://a.test/ web:80"],
    ]);
  });
});

describe("caddy-docker-proxy", () => {
  const proxy = {
    image: "lucaslorentz/caddy-docker-proxy:ci-alpine",
    ports: ["80:80", "443:443"],
    volumes: [SOCKET],
    labels: ["caddy.email=a@a.test"],
  };
  const SITE = ["caddy=a.test", "caddy.reverse_proxy={{upstreams 81}}"];
  const withLabels = (labels: string[]) => converted({ proxy, web: { labels } });

  it.each([
    [SITE, ["https://a.test/ web:81"]],
    [["caddy=Bücher.test.", "caddy.reverse_proxy={{upstreams}}"], ["https://xn--bcher-kva.test/ web:80"]],
    [
      ["caddy_0=http://a.test, http://b.test", "caddy_0.reverse_proxy={{upstreams}}"],
      ["http://a.test/ web:80", "http://b.test/ web:80"],
    ],
    [
      ["caddy=a.test", "caddy.handle_path=/api/*", "caddy.handle_path.0_reverse_proxy={{upstreams 81}}"],
      ["https://a.test/api web:81/"],
    ],
    [
      [...SITE, "caddy_1=www.a.test", "caddy_1.redir=https://a.test{uri} permanent"],
      ["https://a.test/ web:81", "https://www.a.test/ https://a.test..."],
    ],
    [
      [...SITE, "caddy.basic_auth=/admin/*", `caddy.basic_auth.${USER.replace(":", "=")}`],
      ["https://a.test/ web:81", "https://a.test/admin/ web:81 auth"],
    ],
  ])("converts %j", (labels, routes) =>
    expect(withLabels(labels)).toMatchObject({ routes, kept: ["web"], ignored: [] }),
  );

  it.each([
    ["", { temporalCode: 302 }],
    ["307", { temporalCode: 307 }],
    ["permanent", { permanentCode: 301 }],
    ["308", { permanentCode: 308 }],
  ])("keeps the status of a redirect with the code '%s'", (code, options) => {
    expect(withLabels(["caddy=a.test", `caddy.redir=https://b.test{uri} ${code}`]).options).toMatchObject(options);
  });

  it("reports that a protected path is case-sensitive", () => {
    const { report } = withLabels([...SITE, "caddy.basic_auth=/admin/*", `caddy.basic_auth.${USER.replace(":", "=")}`]);
    expect(report.map(({ reason }) => reason).join()).toContain("not as /ADMIN/");
  });

  it("refuses users for a rewritten path, and a Caddyfile", () => {
    const block = [
      "=/api/*",
      ".reverse_proxy={{upstreams}}",
      ".basic_auth=/admin/*",
      `.basic_auth.${USER.replace(":", "=")}`,
    ];
    expect(() => withLabels(["caddy=a.test", ...block.map((line) => `caddy.handle_path${line}`)])).toThrow(
      "rewritten path",
    );
    expect(() => converted({ proxy: { ...proxy, environment: ["CADDY_DOCKER_CADDYFILE_PATH=/a"] } })).toThrow(
      "would be lost",
    );
  });

  it("converts headers and compression", () => {
    const { options } = withLabels([
      ...SITE,
      "caddy.encode=zstd gzip",
      'caddy.header.X-A="a b"',
      "caddy.header.-Server=",
    ]);
    expect(options).toMatchObject({
      compresses: true,
      responseHeaders: [
        { name: "X-A", value: "a b" },
        { name: "Server", value: "" },
      ],
    });
  });

  it.each([
    "caddy.forward_auth=auth:9091",
    "caddy.import=elsewhere",
    "caddy.respond=/admin 403",
    "caddy.tls.client_auth.mode=require",
  ])("refuses %s", (label) => {
    expect(() => withLabels([...SITE, label])).toThrow("open to everyone");
  });
});
