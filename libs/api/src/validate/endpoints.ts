import type { Endpoints } from "../kinds.ts";
import type { Problems } from "./field-error.ts";
import { isIp, validateEndpointIp } from "./ip.ts";
import { dnsLabelProblems, dnsSubdomainProblems, portNumberProblems, qualifiedNameProblems } from "./names.ts";

export function validateEndpoints({ metadata, subsets = [] }: Endpoints, problems: Problems): void {
  // Allow loopback addresses for the `kubernetes` Service: a single-server cluster may listen only on loopback.
  const isApi = metadata.namespace === "default" && metadata.name === "kubernetes";
  for (const [index, { addresses = [], notReadyAddresses = [], ports = [] }] of subsets.entries()) {
    const at = `subsets[${index}]`;
    if (addresses.length + notReadyAddresses.length === 0) {
      problems.required(at, "must specify `addresses` or `notReadyAddresses`");
    }
    for (const [list, items] of Object.entries({ addresses, notReadyAddresses })) {
      for (const [position, { ip = "", hostname, nodeName }] of items.entries()) {
        const path = `${at}.${list}[${position}]`;
        if (ip !== "" && !(isApi && isIp(ip))) validateEndpointIp(ip, `${path}.ip`, problems);
        if (hostname) problems.each(`${path}.hostname`, hostname, dnsLabelProblems(hostname));
        if (nodeName) problems.each(`${path}.nodeName`, nodeName, dnsSubdomainProblems(nodeName));
      }
    }
    for (const [position, { appProtocol, name = "", port }] of ports.entries()) {
      const path = `${at}.ports[${position}]`;
      if (name !== "") problems.each(`${path}.name`, name, dnsLabelProblems(name));
      else if (ports.length > 1) problems.required(`${path}.name`);
      if (port !== undefined) problems.each(`${path}.port`, port, portNumberProblems(port));
      if (appProtocol !== undefined)
        problems.each(`${path}.appProtocol`, appProtocol, qualifiedNameProblems(appProtocol));
    }
  }
}
