/** memcached's port. */
export const PROXY_PORT = 11_211
/** Long enough for a failover, and for two attempts that each wait out a server's timeout. */
export const PROXY_REQUEST_TIMEOUT_MS = 5_000
