import { dnsLabelProblems } from "@trireme/api";
import { TriremeError } from "@trireme/base";
import { IMAGES_RESOURCE, IMAGE_API_PATH, type InspectRequest, isImageName, projectOfImage } from "@trireme/contracts";
import type { AccessControl } from "../../pipeline/access-control.ts";
import { parseBody } from "../body.ts";
import { type Exchange, sendJson } from "../exchange.ts";
import { type Route, post } from "../routes.ts";
import type { ProjectImages, ProjectRequest } from "./project-images.ts";

/**
 * Returns the image API of namespaces. Tenants cannot access PushedImages, so each operation is a route with the verb
 * that RBAC requires. The namespace need not exist: the first apply inspects images before it creates anything.
 */
export function imageRoutes(access: Pick<AccessControl, "authorizeAttributes">, images: ProjectImages): Route[] {
  const route = (
    operation: string,
    verb: string,
    handle: (request: ProjectRequest, exchange: Exchange) => Promise<unknown>,
  ): Route =>
    post(
      `${IMAGE_API_PATH}/${operation}`,
      (exchange) => {
        const { group: apiGroup, resource } = IMAGES_RESOURCE;
        const namespace = namespaceOf(exchange);
        const name = exchange.query.get("name") ?? undefined;
        exchange.audit.received(verb, { apiGroup, resource, namespace, name, subresource: operation });
        return access.authorizeAttributes(exchange.caller, { ...IMAGES_RESOURCE, verb, namespace });
      },
      async (exchange) => {
        const result = await handle({ namespace: namespaceOf(exchange), signal: exchange.signal }, exchange);
        sendJson(exchange.response, 200, result ?? {});
      },
    );
  const parameter = ({ query }: Exchange, name: string): string => query.get(name) ?? "";
  return [
    route("list", "list", (request) => images.list(request)),
    // An inspection pulls images and pins them, so it is a write.
    route("inspect", "create", async (request, { body }) => images.inspect(request, parseInspectRequest(await body()))),
    route("sizes", "create", async (request, { body }) => images.sizes(request, await body())),
    route("begin", "create", async (request, exchange) =>
      images.begin(request, parameter(exchange, "lease"), await exchange.body()),
    ),
    route("upload", "create", (request, exchange) => {
      const query = { digest: parameter(exchange, "digest"), offset: parameter(exchange, "offset") };
      return images.upload(request, query, exchange.request);
    }),
    route("commit", "create", (request, exchange) =>
      images.commit(request, tagOf(exchange), parameter(exchange, "digest")),
    ),
    route("copy", "create", async (request, exchange) => {
      const source = parameter(exchange, "source");
      const namespace = projectOfImage(source);
      if (!namespace) throw new TriremeError("BadRequest", `source: "${source}" is not the image of a namespace`);
      await access.authorizeAttributes(exchange.caller, { ...IMAGES_RESOURCE, verb: "get", namespace });
      return images.copy(request, source, tagOf(exchange));
    }),
    route("remove", "delete", (request, exchange) => images.remove(request, tagOf(exchange))),
    // Nodes may delete a spare image.
    route("mark", "delete", (request, exchange) =>
      images.mark(request, tagOf(exchange), parameter(exchange, "spare") === "true"),
    ),
  ];
}

function namespaceOf({ query }: Exchange): string {
  const namespace = query.get("namespace") ?? "";
  if (dnsLabelProblems(namespace).length === 0) return namespace;
  throw new TriremeError("BadRequest", `namespace: "${namespace}" is not the name of a namespace`);
}

function tagOf({ query }: Exchange): string {
  const name = query.get("name") ?? "";
  if (isImageName(name) && !name.includes("@")) return name;
  throw new TriremeError("BadRequest", `invalid image name "${name}": must be NAME[:TAG]`);
}

function parseInspectRequest(body: Buffer): InspectRequest {
  const request = (parseBody(body, undefined) ?? {}) as InspectRequest;
  const { architecture = "", containers = [], image, known = "", pull } = request;
  const areTexts =
    Array.isArray(containers) && [architecture, image, known, ...containers].every((one) => typeof one === "string");
  if (areTexts && isImageName(image) && ["always", "missing", "never"].includes(pull)) return request;
  throw new TriremeError("BadRequest", "the body must have a valid image name, and pull: always, missing or never");
}
