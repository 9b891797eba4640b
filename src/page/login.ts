/** The login form. Credentials are verified by the next poll, and stay in memory until a reload. */
import { byId, draw, onSubmit, show } from './dom.ts'
import { whyOnlyReading } from './replies.ts'
import { basePathAt } from './send.ts'
import type { Sources } from './sources.ts'
import type { ClusterPoller } from './watch.ts'

const MAY = { read: 'may read', write: 'may change keys, not the cluster', admin: 'admin' }
const ENDED_NOTE = 'Your login has ended, because the user or the password changed. Log in again.'
const NO_SERVER_NOTE =
  'No server answers this browser, and a load balancer can’t check a login. The page keeps trying.'
const UNREACHABLE_NOTE =
  ' Check that this browser can reach and trust the servers’ HTTP ports. If you use a reverse ' +
  'proxy, point it at a server, or list it with its port in --http-host.'

/** @returns a function to call after each poll. */
export function setUpLogin(sources: Sources, watch: ClusterPoller): () => void {
  const user = byId<HTMLInputElement>('user')
  const password = byId<HTMLInputElement>('password')
  /** Whether a server has accepted the credentials that were entered last. */
  let wasAccepted = false
  onSubmit('login', () => {
    wasAccepted = false
    const bytes = new TextEncoder().encode(`${user.value}:${password.value}`)
    sources.authorization = `Basic ${btoa(String.fromCharCode(...bytes))}`
    password.value = ''
    draw('login-note', 'Asking a server…')
    watch.wake()
  })
  byId('logout').addEventListener('click', () => {
    // Hide the page at once, because the reload may be slow.
    sources.authorization = null
    document.body.hidden = true
    location.replace(`//${sources.current}${basePathAt(sources.current)}/`)
  })
  return () => {
    const access = watch.state === 'login' ? undefined : watch.snapshot?.access
    const right = access?.right
    const wasShown = !byId('login').hidden
    const isWanted = watch.state === 'login' || right === 'login'
    show('login', isWanted)
    if (isWanted && !wasShown) user.focus()
    if (wasShown && !isWanted) byId('sentence').focus()
    if (watch.state === 'login' && sources.authorization !== null) {
      sources.authorization = null
      draw('login-note', wasAccepted ? ENDED_NOTE : 'Wrong user or password.')
      password.focus()
    } else if (isWanted && sources.authorization !== null) {
      const isServing = watch.state === 'live' && watch.snapshot?.verdict.tone !== 'down'
      draw('login-note', NO_SERVER_NOTE, isServing && UNREACHABLE_NOTE)
    }
    const isIn = right === 'read' || right === 'write' || right === 'admin'
    if (isIn && watch.state === 'live') wasAccepted = true
    show('logout', isIn && sources.authorization !== null)
    if (isIn)
      draw(
        'who',
        user.value && `${user.value}: `,
        MAY[right],
        !!access?.prefix && `; limited to ${access.prefix}*`,
      )
    else draw('who', access ? whyOnlyReading(access) : null)
  }
}
