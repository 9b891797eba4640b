/**
 * The libraries that fail over to another server in their list, with the settings from
 * docs/deployments/proxy.md#without-a-proxy.
 *
 * Each program in `lists` sets and gets one key after another, and prints a line for each: the
 * start (Unix milliseconds), the duration in milliseconds, and 1 if both calls succeeded.
 */
import { readPage } from '../../support/docs/pages.ts'
import { PYTHON } from '../../support/processes.ts'
import { SPYMEMCACHED } from './libraries.ts'

type Command = readonly [string, ...string[]]

const LIBMEMCACHED = { ketama: true, remove_failed: 1, failure_limit: 1, dead_timeout: 5 }
const PHP = {
  OPT_LIBKETAMA_COMPATIBLE: true,
  OPT_REMOVE_FAILED_SERVERS: true,
  OPT_SERVER_FAILURE_LIMIT: 1,
  OPT_DEAD_TIMEOUT: 5,
}

/** By library name: the command that runs its program with a comma-separated server list. */
export const LISTS: Readonly<Record<string, (servers: string) => Command>> = {
  'memcached (PHP)': (servers) => ['php', 'php-memcached.php', servers, JSON.stringify(PHP)],
  'symfony-cache (PHP)': (servers) => ['php', 'php-symfony-cache.php', symfonyDsn(servers)],
  'pylibmc (Python)': (servers) => python('pylibmc', servers, { behaviors: LIBMEMCACHED }),
  'pymemcache (Python)': (servers) =>
    python('pymemcache', servers, { retry_attempts: 0, dead_timeout: 5 }),
  'Cache::Memcached (Perl)': (servers) => ['perl', 'perl-memcached.pl', servers],
  'dalli (Ruby)': (servers) => ['ruby', 'ruby-dalli.rb', servers, '{"down_retry_delay":2}'],
  'memjs (npm)': (servers) => [process.execPath, 'npm-memjs.mjs', servers],
  'spymemcached, text (Java)': (servers) => java(servers, 'text'),
  'spymemcached, binary (Java)': (servers) => java(servers, 'binary'),
}

function symfonyDsn(servers: string): string {
  const [dsn = ''] = /memcached:\/\/A:[^`]+/.exec(readPage('docs/deployments/proxy.md')) ?? []
  const addresses = servers.split(',')
  return dsn.replace(/[ABC]:7001/g, () => addresses.shift() ?? '')
}

function python(name: string, servers: string, settings: object): Command {
  return [PYTHON, '-B', 'python.py', name, servers, JSON.stringify(settings)]
}

function java(servers: string, protocol: string): Command {
  return ['java', '-cp', SPYMEMCACHED, 'JavaSpymemcached.java', servers, protocol]
}
