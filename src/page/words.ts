/** Formats numbers and times for display. Pure: the commands use it too. */

export function countText(count: number): string {
  return Math.round(count).toLocaleString('en-US')
}

export function counted(count: number, thing: string): string {
  return `${countText(count)} ${thing}${count === 1 ? '' : 's'}`
}

export function spanText(ms: number): string {
  const seconds = Math.max(0, Math.round(ms / 1_000))
  if (seconds < 120) return `${seconds} s`
  if (seconds < 2 * 3_600) return `${Math.floor(seconds / 60)} min`
  const hours = Math.floor(seconds / 3_600)
  return hours < 48 ? `${hours} h` : `${Math.floor(hours / 24)} days`
}

/** In the local time zone; includes the date unless it is the date of `nowMs`. */
export function timeText(atMs: number, nowMs = atMs): string {
  const at = new Date(atMs)
  const day = at.toDateString()
  const time = at.toTimeString().slice(0, 8)
  return day === new Date(nowMs).toDateString() ? time : `${day.slice(4)} ${time}`
}

/** An SVG position or length. */
export function percent(share: number): string {
  return `${(100 * Math.min(1, Math.max(0, share))).toFixed(2)}%`
}

/** Capitalizes a server's message and ends it with a period. */
export function sentence(text: string): string {
  return `${text.charAt(0).toUpperCase()}${text.slice(1).replace(/\.$/, '')}.`
}
