/** Size limits for keys and values. */

export const KEY_BYTES_MAX = 250
/** Default maximum value size in bytes. */
export const ITEM_SIZE_MAX = 1024 * 1024
/** The range, in bytes, within which the cluster configuration may set the maximum value size. */
export const ITEM_SIZE_BOUNDS = { min: 1024, max: 16 * 1024 * 1024 } as const
