/**
 * Imports point one way: bin -> procedures -> http | transfer -> admin | lb | proxy -> server -> client | auth | options -> protocol, io. Raft
 * imports only itself, and only src/io touches the outside world, so that all decision logic can
 * run in the simulator.
 */
import { readdirSync, readFileSync } from 'node:fs'
import { dirname, join, normalize, relative } from 'node:path'
import { expect, test } from 'vitest'
import { ROOT } from '../support/root.ts'

/** Folder -> folders and packages its files may import besides their own folder. */
const ALLOWED: Readonly<Record<string, readonly string[]>> = {
  'src/server/raft': [
    'src/protocol/cluster/versions.ts',
    'src/protocol/cluster/backup-record.ts',
    'src/protocol/cluster/eviction-settings.ts',
    'src/protocol/cluster/start-options.ts',
    'src/protocol/cluster/shape.ts',
    'src/protocol/cluster/shard-state.ts',
    'src/protocol/cluster/status.ts',
    'src/protocol/bytes.ts',
    'src/protocol/invariant.ts',
    'src/protocol/cluster/settings.ts',
  ],
  'src/protocol': ['node:zlib'],
  'src/io': [
    'node:child_process',
    'node:crypto',
    'node:dgram',
    'node:dns',
    'node:fs',
    'node:fs/promises',
    'node:http',
    'node:net',
    'node:os',
    'node:path',
    'node:perf_hooks',
    'node:timers',
    'node:tls',
    'node:v8',
    'node:vm',
    'node:util',
    'fs-native-extensions',
  ],
  'src/options': ['src/protocol', 'src/io', '@exodus/bytes/encoding-lite.js', 'commander'],
  'src/auth': ['src/options/text-file.ts', 'src/protocol', 'src/io', 'node:crypto'],
  'src/lb': ['src/options', 'src/auth', 'src/protocol', 'src/io'],
  'src/server': ['src/options', 'src/auth', 'src/protocol', 'src/io', 'node:path', 'node:zlib'],
  'src/client': [
    'src/protocol',
    'src/io',
    'node:async_hooks',
    'node:diagnostics_channel',
    'node:events',
  ],
  'src/client/stores': ['src/client', 'node:crypto', 'node:events', 'express-session'],
  'src/proxy': [
    'src/options',
    'src/client',
    'src/server/memcached',
    'src/server/limits/client-memory.ts',
    'src/server/service/audit.ts',
    'src/server/service/noreply-writes.ts',
    'src/server/service/stats.ts',
    'src/protocol',
    'src/io',
  ],
  'src/admin': [
    'src/options',
    'src/client',
    'src/protocol',
    'src/io',
    'src/page/snapshot.ts',
    'src/page/words.ts',
  ],
  'src/transfer': [
    'src/options/text-file.ts',
    'src/admin',
    'src/client',
    'src/server/keystore',
    'src/server/raft/types.ts',
    'src/protocol',
    'src/io',
    'node:crypto',
    'node:path',
    'node:zlib',
  ],
  'src/procedures': [
    'src/transfer',
    'src/admin',
    'src/auth',
    'src/client',
    'src/options',
    'src/server',
    'src/protocol',
    'src/io',
    'node:path',
  ],
  'src/http': [
    'src/options',
    'src/admin',
    'src/auth',
    'src/client',
    'src/lb',
    'src/proxy',
    'src/server',
    'src/protocol',
    'src/io',
    'src/page/snapshot.ts',
    'node:path',
  ],
  'src/page': [],
  bin: [
    'src/procedures',
    'src/options',
    'src/transfer',
    'src/auth',
    'src/admin',
    'src/http',
    'src/lb',
    'src/proxy',
    'src/server',
    'src/client',
    'src/protocol',
    'src/io',
    'node:child_process',
    'node:events',
    'node:fs',
    'node:module',
    'node:os',
    'node:path',
    'node:readline',
    'node:stream',
    'node:timers/promises',
    'node:tty',
    'node:url',
    'node:util',
    'node:zlib',
    'commander',
    'pino',
    'pino-pretty',
    'split2',
  ],
  'bin/client': [
    'src/options',
    'bin/lib',
    'src/transfer',
    'src/admin',
    'src/server',
    'src/client',
    'src/protocol',
    'src/io',
    'node:child_process',
    'node:fs',
    'node:os',
    'node:path',
    'node:readline',
    'node:stream',
    'commander',
    'split2',
  ],
}

/** Only an entry point may choose the real implementation of `Io`. */
const MAY_IMPORT_REAL_IO = ['bin/lib/io.ts', 'src/client/client.ts']

/** Globals that reach clocks, dice and timers past `Io`; `io.process` is not one. */
const FORBIDDEN_GLOBALS =
  /(?<![.\w])(Date\.now|new Date\b(?!\([^)])|performance\.now|Math\.random|setTimeout|setInterval|setImmediate|process\.)/

function sourceFiles(folder: string): string[] {
  return readdirSync(join(ROOT, folder), { recursive: true, encoding: 'utf8' })
    .filter((name) => name.endsWith('.ts') && !name.endsWith('.d.ts'))
    .map((name) => join(folder, name))
}

const files = [...sourceFiles('src'), ...sourceFiles('bin')]

/** The most specific folder of the table that a file is in. */
function folderOf(file: string): string {
  const folders = Object.keys(ALLOWED).filter((folder) => file.startsWith(`${folder}/`))
  return folders.sort((a, b) => b.length - a.length)[0] ?? 'nowhere'
}

function importsOf(file: string): string[] {
  const text = readFileSync(join(ROOT, file), 'utf8')
  const imports = [...text.matchAll(/(?:from|import)\s+'([^']+)'/g)].map((match) => match[1] ?? '')
  return imports.map((name) =>
    name.startsWith('.') ? relative(ROOT, normalize(join(ROOT, dirname(file), name))) : name,
  )
}

test('every file imports only what its folder may', () => {
  const wrong = files.flatMap((file) => {
    const folder = folderOf(file)
    const allowed = ALLOWED[folder] ?? []
    const isGood = (name: string) =>
      name.startsWith(`${folder}/`) ||
      (folder === 'src/server' && name.startsWith('src/server/')) ||
      allowed.some((other) => name === other || name.startsWith(`${other}/`))
    return importsOf(file)
      .filter((name) => !isGood(name))
      .map((name) => `${file} imports ${name}`)
  })
  expect(wrong).toEqual([])
})

/** Of src/server, from those who use others to those who are used. */
const SERVER_PARTS = [
  'start.ts',
  'server.ts',
  'member.ts',
  'lifecycle',
  'options.ts',
  'identify.ts',
  'standalone.ts',
  'offline',
  'memcached',
  'service',
  'watch',
  'relay',
  'shards',
  'discovery',
  'replica',
  'maintenance',
  'write',
  'cache',
  'read',
  'inspect',
  'snapshots',
  'requests',
  'members',
  'peers',
  'limits',
  'keystore',
  'log',
  'raft',
  'setting-error.ts',
]

test('parts of a server import only from lower layers', () => {
  const partOf = (file: string) => SERVER_PARTS.indexOf(file.split('/')[2] ?? '')
  const own = files.filter((file) => file.startsWith('src/server/'))
  expect(own.filter((file) => partOf(file) === -1)).toEqual([])
  const wrong = own.flatMap((file) =>
    importsOf(file)
      .filter((name) => name.startsWith('src/server/') && partOf(name) < partOf(file))
      .map((name) => `${file} imports ${name}`),
  )
  expect(wrong).toEqual([])
})

test('only src/io accesses the clock, randomness, timers and process', () => {
  // The web page runs in a browser, which has no `Io`.
  const inner = files.filter((file) => /^src\/(?!io\/|page\/)/.test(file))
  const wrong = inner.filter((file) => {
    const code = readFileSync(join(ROOT, file), 'utf8').replace(/\/\*[\s\S]*?\*\/|\/\/.*/g, '')
    return FORBIDDEN_GLOBALS.test(code)
  })
  expect(wrong).toEqual([])
})

test('only the web page loads locale data, which would stop a server', () => {
  const usesLocale = /\bIntl\.|toLocale|localeCompare|\{[\w\s,]*count[\w\s,]*\} from '.*page\/words/
  const wrong = files
    .filter((file) => !file.startsWith('src/page/'))
    .filter((file) => usesLocale.test(readFileSync(join(ROOT, file), 'utf8')))
  expect(wrong).toEqual([])
})

test('bin/lib imports no command, not even on demand', () => {
  const commandImport = /(?:from|import)[\s(]+['`](?:\.\.\/)+(?:bin\/)?(?:store|client)[/.]/
  const wrong = sourceFiles('bin/lib').filter((file) =>
    commandImport.test(readFileSync(join(ROOT, file), 'utf8')),
  )
  expect(wrong).toEqual([])
  expect("await import('../store/program.ts')").toMatch(commandImport)
})

test('only entry points choose the real Io', () => {
  const users = files.filter((file) => importsOf(file).includes('src/io/node-js.ts'))
  expect(users.sort()).toEqual([...MAY_IMPORT_REAL_IO].sort())
})

test('no file imports itself through other files', () => {
  const modules = [...files, ...sourceFiles('packaging')]
  const imports = new Map(modules.map((file) => [file, importsOf(file)]))
  const cycles: string[] = []
  const visited = new Set<string>()
  const visit = (file: string, path: readonly string[]) => {
    if (path.includes(file)) cycles.push([...path.slice(path.indexOf(file)), file].join(' -> '))
    if (visited.has(file)) return
    visited.add(file)
    for (const name of imports.get(file) ?? []) visit(name, [...path, file])
  }
  for (const file of modules) visit(file, [])
  expect(cycles).toEqual([])
})

test('the rules detect violations', () => {
  expect(folderOf('src/server/raft/raft.ts')).toBe('src/server/raft')
  expect(importsOf('src/server/replica/replica.ts')).toContain('src/server/raft/raft.ts')
  expect(FORBIDDEN_GLOBALS.test('const now = Date.now()')).toBe(true)
  expect(FORBIDDEN_GLOBALS.test('if (process.pid) return')).toBe(true)
  expect(FORBIDDEN_GLOBALS.test('new Date().getTime()')).toBe(true)
  expect(FORBIDDEN_GLOBALS.test('new Date(timeMs)')).toBe(false)
  expect(FORBIDDEN_GLOBALS.test('io.process.pid')).toBe(false)
})
