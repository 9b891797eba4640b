/**
 * The libraries that go on when one of the servers in their lists is gone, with the settings that
 * docs/guides/connect-a-client.md gives for it.
 *
 * Their programs, in `lists`, set and get one key after the other, and print a line for each: when
 * that began (milliseconds since 1970), how many milliseconds it took, and 1 if both were done.
 */
import { PYTHON, SPYMEMCACHED } from './libraries.ts'

type Command = readonly [string, ...string[]]

const LIBMEMCACHED = { ketama: true, remove_failed: 1, failure_limit: 1, dead_timeout: 5 }
const PHP = {
  OPT_LIBKETAMA_COMPATIBLE: true,
  OPT_REMOVE_FAILED_SERVERS: true,
  OPT_SERVER_FAILURE_LIMIT: 1,
  OPT_DEAD_TIMEOUT: 5,
}

/** What runs a program with these servers, which commas separate; by the library's name. */
export const LISTS: Readonly<Record<string, (servers: string) => Command>> = {
  'memcached (PHP)': (servers) => ['php', 'php-memcached.php', servers, JSON.stringify(PHP)],
  'pylibmc (Python)': (servers) => python('pylibmc', servers, { behaviors: LIBMEMCACHED }),
  'pymemcache (Python)': (servers) =>
    python('pymemcache', servers, { retry_attempts: 0, dead_timeout: 5 }),
  'Cache::Memcached (Perl)': (servers) => ['perl', 'perl-memcached.pl', servers],
  'dalli (Ruby)': (servers) => ['ruby', 'ruby-dalli.rb', servers, '{"down_retry_delay":2}'],
  'memjs (npm)': (servers) => [process.execPath, 'npm-memjs.mjs', servers],
  'spymemcached, text (Java)': (servers) => java(servers, 'text'),
  'spymemcached, binary (Java)': (servers) => java(servers, 'binary'),
}

function python(name: string, servers: string, settings: object): Command {
  return [PYTHON, '-B', 'python.py', name, servers, JSON.stringify(settings)]
}

function java(servers: string, protocol: string): Command {
  return ['java', '-cp', SPYMEMCACHED, 'JavaSpymemcached.java', servers, protocol]
}
