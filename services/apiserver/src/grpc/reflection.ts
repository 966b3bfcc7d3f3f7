import { type handleBidiStreamingCall, status } from "@grpc/grpc-js";
import { PROTO_FILES } from "@trireme/proto/descriptors";
import type { ServerReflectionRequest, ServerReflectionResponse } from "@trireme/proto/grpc/reflection/v1/reflection";
import { type CallHandler, send } from "./call-handler.ts";

type Response = NonNullable<ServerReflectionResponse["messageResponse"]>;

const FILES = new Map(PROTO_FILES.map((file) => [file.name, file]));
const FILE_OF_SYMBOL = new Map(PROTO_FILES.flatMap(({ name, symbols }) => symbols.map((symbol) => [symbol, name])));

/** Returns the full names of all services in packages with the given prefixes. */
export function servicesOf(prefixes: readonly string[]): string[] {
  const all = PROTO_FILES.flatMap((file) => file.services);
  return all.filter((name) => prefixes.some((prefix) => name.startsWith(prefix)));
}

/** Answers a reflection request. A file is returned with its dependencies, so that clients need only one request. */
export function reflect(services: readonly string[], request: ServerReflectionRequest): Response {
  const query = request.messageRequest;
  switch (query?.$case) {
    case "listServices":
      return { $case: "listServicesResponse", value: { service: services.map((name) => ({ name })) } };
    case "fileByFilename":
      return FILES.has(query.value) ? filesFrom(query.value) : notFound(`file "${query.value}"`);
    case "fileContainingSymbol": {
      const file = FILE_OF_SYMBOL.get(query.value.replace(/^\./, ""));
      return file === undefined ? notFound(`symbol "${query.value}"`) : filesFrom(file);
    }
    case "fileContainingExtension":
      return notFound(`extension ${query.value.extensionNumber} of "${query.value.containingType}"`);
    case "allExtensionNumbersOfType":
      if (!FILE_OF_SYMBOL.has(query.value)) return notFound(`type "${query.value}"`);
      return {
        $case: "allExtensionNumbersResponse",
        value: { baseTypeName: query.value, extensionNumber: [] },
      };
    case undefined:
      return refusal(status.INVALID_ARGUMENT, "the request is empty or not supported");
  }
}

function filesFrom(first: string): Response {
  const names = new Set([first]);
  for (const name of names) for (const dependency of FILES.get(name)?.dependencies ?? []) names.add(dependency);
  const fileDescriptorProto = [...names].map((name) => Buffer.from(FILES.get(name)!.base64, "base64"));
  return { $case: "fileDescriptorResponse", value: { fileDescriptorProto } };
}

function notFound(what: string): Response {
  return refusal(status.NOT_FOUND, `${what} not found`);
}

function refusal(errorCode: number, errorMessage: string): Response {
  return { $case: "errorResponse", value: { errorCode, errorMessage } };
}

/** Returns the handler for reflection v1 and v1alpha, which use identical messages. */
export function reflectionHandler(
  services: readonly string[],
  calls: CallHandler,
): handleBidiStreamingCall<ServerReflectionRequest, ServerReflectionResponse> {
  return calls.stream("reflection", async (_context, call) => {
    // Keep the stream open after the client half-closes, so that the status can still be sent.
    for await (const request of call.iterator({ destroyOnReturn: false }) as AsyncIterable<ServerReflectionRequest>) {
      const messageResponse = reflect(services, request);
      await send(call, { validHost: request.host, originalRequest: request, messageResponse });
    }
  });
}
