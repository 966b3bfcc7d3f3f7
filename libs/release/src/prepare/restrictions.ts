import { type Api, INGRESSES, type KubeObject, SERVICES, type Service } from "@trireme/api";
import { ignoring } from "@trireme/base";
import { isPublicService, isRestriction } from "@trireme/contracts";

/**
 * Returns the objects of a file for a copy of `source`, with the restrictions of that project's Services and Ingresses.
 * Those that were added by hand would outlast the same file in the project itself.
 */
export async function restrictedLike(
  api: Api,
  source: string,
  objects: readonly KubeObject[],
  note: (text: string) => void,
): Promise<KubeObject[]> {
  const [services, ingresses] = await Promise.all([
    ignoring("Forbidden", api.resource<Service>(SERVICES, source).list()),
    ignoring("Forbidden", api.resource<KubeObject>(INGRESSES, source).list()),
  ]);
  if (!services || !ingresses) note(`warning: you may not read ${source}, so the copy does not get its restrictions`);
  return objects.map((object): KubeObject => {
    const { kind, metadata, spec } = object as Service;
    const isSame = (one: KubeObject): boolean => one.metadata.name === metadata.name;
    const service = kind === "Service" ? services?.items.find(isSame) : undefined;
    if (service && isPublicService(object as Service) && hasRestrictions(service)) {
      note(`the ports of ${metadata.name} are not published, since ${source} restricts their clients`);
      return { ...object, spec: { ...spec, type: "ClusterIP" } } as Service;
    }
    const ingress = kind === "Ingress" ? ingresses?.items.find(isSame) : undefined;
    const kept = Object.entries(ingress?.metadata.annotations ?? {}).filter(
      ([key, text]) => isRestriction(key, text) && metadata.annotations?.[key] === undefined,
    );
    if (kept.length === 0) return object;
    note(`the hosts of ${metadata.name} keep the restrictions that they have in ${source}`);
    return {
      ...object,
      metadata: { ...metadata, annotations: { ...Object.fromEntries(kept), ...metadata.annotations } },
    };
  });
}

const hasRestrictions = (service: Service): boolean =>
  !isPublicService({ ...service, spec: { ...service.spec, type: "LoadBalancer" } });
