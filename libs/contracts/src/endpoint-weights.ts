import { ENDPOINT_WEIGHTS, type EndpointSlice, LOAD_BALANCING, type Service } from "@trireme/api";

/** Default and maximum weight of an endpoint. */
export const MAX_WEIGHT = 100;

export function prefersLeastBusy({ metadata }: Pick<Service, "metadata">): boolean {
  return metadata.annotations?.[LOAD_BALANCING] === "least-busy";
}

/** Returns an EndpointSlice's weights, keyed by endpoint address. Invalid entries are ignored. */
export function endpointWeights({ metadata }: Pick<EndpointSlice, "metadata">): ReadonlyMap<string, number> {
  const text = metadata.annotations?.[ENDPOINT_WEIGHTS] ?? "";
  return new Map(
    text.split(",").flatMap((part): [string, number][] => {
      const [, address = "", digits] = /^([^=]+)=(\d{1,3})$/.exec(part) ?? [];
      const weight = Number(digits);
      return weight >= 1 && weight <= MAX_WEIGHT ? [[address, weight]] : [];
    }),
  );
}
