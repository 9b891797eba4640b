/** Starts the page and redraws it after each poll. */
import { cacheFigures } from './cache.ts'
import { setUpChanges } from './changes.ts'
import { commandLine, setUpCopying } from './commands.ts'
import { byId, draw, keepFocus, rewind, show } from './dom.ts'
import { eventList } from './events.ts'
import { periodOf } from './history.ts'
import { setUpKeys } from './key-list.ts'
import { setUpLogin } from './login.ts'
import { whyOnlyReading } from './replies.ts'
import { requestsChart } from './requests.ts'
import { basePathAt, send } from './send.ts'
import { serversTable } from './servers.ts'
import { shardsMap } from './shards.ts'
import type { PageSnapshot } from './snapshot.ts'
import { Sources } from './sources.ts'
import { topicCards } from './topics.ts'
import { type Tree, tag } from './tree.ts'
import { setUpUsage } from './usage.ts'
import { ClusterPoller } from './watch.ts'
import { sentence as asSentence, timeText } from './words.ts'

const MARKS = { well: '✓', warn: '!', down: '✕', unknown: '?' }

/** The servers that the content security policy allows this page to query. */
const others = document.body.dataset.addresses?.split(' ').filter(Boolean) ?? []
const sources = new Sources(location.host, others, send)
const watch = new ClusterPoller(sources, drawAll)
const drawLogin = setUpLogin(sources, watch)
const forgetKeys = setUpKeys(sources, watch)
const { forgetUsage, drawUsageAge } = setUpUsage(sources)
const search = byId<HTMLInputElement>('search')

function drawAll(): void {
  const { snapshot, state } = watch
  if (snapshot && isStranded(snapshot) && !document.querySelector('dialog[open]')) location.reload()
  drawVerdict()
  // Close the editor first: the login form cannot receive focus behind a dialog.
  if (state === 'login' && snapshot) {
    forgetKeys()
    forgetUsage()
  }
  drawLogin()
  drawUsageAge()
  show('cluster', snapshot !== null && state !== 'login')
  byId('cluster').classList.toggle('stale', state === 'lost')
  if (snapshot) drawCluster(snapshot)
}

/**
 * Whether a load balancer names only servers that this page may not query, as after an outage.
 * Only a reload renews the content security policy.
 */
function isStranded({ from, addresses }: PageSnapshot): boolean {
  return from === null && addresses.length > 0 && !addresses.some((each) => others.includes(each))
}

function drawVerdict(): void {
  const { snapshot, state } = watch
  if (state === 'login') return say('unknown', 'Log in to see the status.')
  if (state === 'lost' || !snapshot) {
    const addresses = [...new Set([...sources.addresses, ...(snapshot?.addresses ?? [])])]
    const refusals = [...sources.refusals].map(([address, why]) => `${address} says: ${why}`)
    const what = refusals.length > 0 ? 'can report the cluster status' : 'answers this page'
    return say(
      'unknown',
      `No server ${what}: it is unknown whether reads and writes are served.`,
      snapshot &&
        tag('p', {}, tag('strong', {}, `The data below is from ${timeText(snapshot.atMs)}.`)),
      tag(
        'p',
        {},
        refusals.length === 0 && 'Check your own network, then the servers. ',
        'The page keeps trying:',
        addresses.map((address) => [' ', link(address, address)]),
      ),
      listOf(refusals),
    )
  }
  const { tone, sentence, margin, advice, details, commands } = snapshot.verdict
  say(
    tone,
    sentence,
    advice !== null && tag('p', {}, tag('strong', {}, advice)),
    !snapshot.singleServer && tag('p', {}, margin),
    listOf(details, commands),
  )
}

function listOf(lines: readonly string[], commands: readonly string[] = []): Tree {
  const items = lines.map((line) =>
    tag('li', {}, commands.includes(line) ? commandLine(line) : line),
  )
  return items.length > 0 && tag('ul', {}, items)
}

function say(tone: keyof typeof MARKS, sentence: string, ...more: Tree[]): void {
  byId('verdict').dataset.tone = tone
  draw('mark', MARKS[tone])
  draw('sentence', sentence)
  draw('reasons', more)
  const title = `${MARKS[tone]} ${sentence} · raftcached`
  if (document.title !== title) document.title = title
}

function link(address: string, text: string): Tree {
  return tag('a', { href: `${location.protocol}//${address}${basePathAt(address)}/` }, text)
}

function drawCluster(snapshot: PageSnapshot): void {
  const { cluster, from, atMs, access, addresses, move, shards, items, singleServer } = snapshot
  const period = periodOf(snapshot)
  const sourceName = from === null ? sources.current : `server ${from}`
  const hasNew = addresses.some((address) => !sources.addresses.includes(address))
  draw(
    'source',
    singleServer
      ? `${singleServer.name} · ${timeText(atMs)}`
      : [
          `cluster ${cluster ?? '(none yet)'} · ${timeText(atMs)} from `,
          sources.current === location.host ? sourceName : link(sources.current, sourceName),
        ],
    hasNew && [' · ', link(sources.current, 'reload'), ' to let this page use new servers'],
  )
  byId('cluster').classList.toggle('single', !!singleServer)
  show('single-server', !!singleServer)
  show('server-card', !singleServer)
  const isSharded = shards.length > 1 || move !== null
  show('shard-card', isSharded)
  show('items', !!items)
  draw('items', !!items && topicCards([items]))
  byId('cluster').classList.toggle('sharded', isSharded)
  draw('single-server', !!singleServer && topicCards(singleServer.groups))
  draw('servers', serversTable(snapshot, period))
  draw('requests', requestsChart(snapshot.requests, period))
  draw('cache', cacheFigures(snapshot.cache))
  for (const id of ['prefix', 'find-keys']) show(id, !access.whyNoKeys)
  if (access.whyNoKeys) draw('key-note', asSentence(access.whyNoKeys))
  show('new-key', whyOnlyReading(access) === null)
  show('edit-note', access.right === 'noUsers' && !access.whyNoKeys)
  draw('edit-note', howToEdit())
  draw('shards', shardsMap(snapshot))
  for (const id of ['cache', 'figures']) show(id, access.right !== 'login')
  show('usage', access.right === 'admin' || access.right === 'noUsers')
  show('reshard', access.right === 'admin' && !snapshot.hasToken)
  show('stop-move', access.right === 'admin' && move?.isStopped === false)
  drawEvents()
}

function howToEdit(): Tree {
  const why =
    'Editing needs a login, which all clients then need too. Write a line USER:PASSWORD into a private file'
  return document.body.dataset.launcher === 'npm'
    ? [
        why,
        ' named data/users, stop the cluster, and from then on start it with:',
        commandLine('npm start -- --auth-file data/users'),
      ]
    : [why, ', and restart the servers with --auth-file FILE.']
}

function drawEvents(): void {
  if (watch.snapshot) draw('events', eventList(watch.snapshot, search.value))
}

keepFocus()
setUpCopying()
setUpChanges(sources, watch)
search.addEventListener('input', () => {
  drawEvents()
  rewind('events')
})
document.addEventListener('visibilitychange', () => document.hidden || watch.wake())
void watch.run()
