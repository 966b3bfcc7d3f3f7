import { hasCode, parseJson } from "@trireme/base";
import { type ApiClient, errorFromResponse } from "@trireme/client";

type Parameter = string | number | boolean | readonly string[] | undefined;

/** Reads one of Trireme's own paths. Returns undefined if the caller may not, or if the server lacks the path. */
export async function getIfServed<T>(
  client: Pick<ApiClient, "raw">,
  path: string,
  query: Readonly<Record<string, Parameter>>,
  options: { readonly timeoutMs?: number } = {},
): Promise<T | undefined> {
  const parameters = Object.entries(query).flatMap(([name, value]) =>
    [value ?? []].flat().map((one): [string, string] => [name, String(one)]),
  );
  const { body, status } = await client.raw("GET", `${path}?${new URLSearchParams(parameters)}`, options);
  if (status === 200) return parseJson(body.toString()) as T;
  const error = errorFromResponse(status, body);
  if (hasCode(error, "Forbidden") || hasCode(error, "NotFound")) return undefined;
  throw error;
}
