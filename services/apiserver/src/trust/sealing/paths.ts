export const SEALING_PATH = "/trireme/v1/sealing";

/** URL path of the key ring endpoint. Only other servers may access it. */
export const RING_PATH = `${SEALING_PATH}/ring`;

export const ROTATE_PATH = `${SEALING_PATH}/rotate`;
