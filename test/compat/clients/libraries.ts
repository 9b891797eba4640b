/** The client libraries under test, their test programs and their requirements. */

import { spawnSync } from 'node:child_process'
import { existsSync } from 'node:fs'
import { join } from 'node:path'
import { PYTHON } from '../../support/processes.ts'

export interface Library {
  readonly name: string
  /** The Debian packages that provide it. */
  readonly packages: string
  readonly isInstalled: () => boolean
  /** The command that runs its program against `address`, with keys under `prefix`. */
  readonly command: (address: string, prefix: string) => [string, ...string[]]
}

export const SPYMEMCACHED = '/usr/share/java/spymemcached.jar'
const SYMFONY = '/usr/share/php/Symfony/Component'

function succeeds(command: string, ...args: string[]): boolean {
  return spawnSync(command, args, { stdio: 'ignore' }).status === 0
}

function npm(name: string): Library {
  return {
    name: `${name} (npm)`,
    packages: '',
    isInstalled: () => true,
    command: (...args) => [process.execPath, `npm-${name}.mjs`, ...args],
  }
}

function python(name: string, packages = `python3-${name}`): Library {
  return {
    name: `${name} (Python)`,
    packages,
    isInstalled: () => succeeds(PYTHON, '-c', `import ${name}`),
    command: (...args) => [PYTHON, '-B', `python-${name}.py`, ...args],
  }
}

function perl(name: string, packages: string): Library {
  return {
    name: `${name} (Perl)`,
    packages,
    isInstalled: () => succeeds('perl', `-M${name}`, '-e', '1'),
    command: (...args) => ['perl', 'perl-memcached.pl', ...args, name],
  }
}

/** `component` is the Symfony file that the program needs, if any. */
function php(name: string, component = ''): Library {
  const isThere = () => succeeds('php', '-r', 'new Memcached();')
  return {
    name: `${name} (PHP)`,
    packages: `php-cli php-memcached${component && ` php-${name}`}`,
    isInstalled: () => (component === '' || existsSync(join(SYMFONY, component))) && isThere(),
    command: (...args) => ['php', `php-${name}.php`, ...args],
  }
}

function spymemcached(protocol: 'text' | 'binary'): Library {
  const flags = protocol === 'binary' ? ['binary'] : []
  return {
    name: `spymemcached, ${protocol} (Java)`,
    packages: 'default-jdk-headless libspymemcached-java',
    isInstalled: () => existsSync(SPYMEMCACHED) && succeeds('javac', '--version'),
    command: (...args) => ['java', '-cp', SPYMEMCACHED, 'JavaSpymemcached.java', ...args, ...flags],
  }
}

export const LIBRARIES: readonly Library[] = [
  npm('memcached'),
  npm('memcache-client'),
  npm('memcache-plus'),
  npm('memjs'),
  python('pymemcache'),
  python('pylibmc'),
  python('bmemcached', 'python3-binary-memcached'),
  perl('Cache::Memcached', 'libcache-memcached-perl'),
  perl('Cache::Memcached::Fast', 'libcache-memcached-fast-perl'),
  php('memcached'),
  php('sessions'),
  php('symfony-cache', 'Cache/Adapter/MemcachedAdapter.php'),
  php('symfony-lock', 'Lock/Store/MemcachedStore.php'),
  {
    name: 'dalli (Ruby)',
    packages: 'ruby ruby-dalli',
    isInstalled: () => succeeds('ruby', '-rdalli', '-e', ''),
    command: (...args) => ['ruby', 'ruby-dalli.rb', ...args],
  },
  spymemcached('text'),
  spymemcached('binary'),
]
