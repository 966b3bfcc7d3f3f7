import { POD_TUNNELS } from "@trireme/machine";

export { POD_BRIDGE as BRIDGE } from "@trireme/machine";

/** Tunnel device for reaching the other nodes. */
export const VXLAN = POD_TUNNELS.vxlan;
/** Tunnel device that replaces it when the pod network is encrypted. */
export const WIREGUARD = POD_TUNNELS.wireguard;

export type Tunnel = typeof VXLAN | typeof WIREGUARD;

export const TUNNELS: readonly Tunnel[] = [VXLAN, WIREGUARD];
