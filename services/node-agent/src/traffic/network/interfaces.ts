export { POD_BRIDGE as BRIDGE } from "@trireme/machine";

/** Tunnel device for reaching the other nodes. */
export const VXLAN = "trireme-vxlan";
/** Tunnel device that replaces it when the pod network is encrypted. */
export const WIREGUARD = "trireme-wg";

export type Tunnel = typeof VXLAN | typeof WIREGUARD;

export const TUNNELS: readonly Tunnel[] = [VXLAN, WIREGUARD];
