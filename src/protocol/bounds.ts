/** Size limits for keys and values. */
import { MIB } from './bytes.ts'

export const KEY_BYTES_MAX = 250
/** Default maximum value size in bytes. */
export const ITEM_SIZE_MAX = MIB
/** The range, in bytes, within which the cluster configuration may set the maximum value size. */
export const ITEM_SIZE_BOUNDS = { min: 1024, max: 16 * MIB } as const
