export { POD_BRIDGE as BRIDGE } from "@trireme/machine";

/** Tunnel device for reaching nodes in other subnets. */
export const VXLAN = "trireme-vxlan";
/** Tunnel device for reaching all other nodes when the pod network is encrypted. */
export const WIREGUARD = "trireme-wg";

export type Tunnel = typeof VXLAN | typeof WIREGUARD;

export const TUNNELS: readonly Tunnel[] = [VXLAN, WIREGUARD];
