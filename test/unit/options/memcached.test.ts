/** memcached's options and memcached.conf, as `raftcached serve` reads them. */
import { Command } from 'commander'
import { describe, expect, test } from 'vitest'
import { addressText } from '../../../src/io/io.ts'
import { parseConfigFile } from '../../../src/options/config-file.ts'
import { idleTimeoutS, ignoredOptions, tcpAddresses } from '../../../src/options/memcached.ts'
import { addOptions } from '../../../src/options/parser.ts'
import type { ServeFlags } from '../../../src/options/table.ts'

const MIB = 1024 * 1024

function parse(line: string): ServeFlags {
  const command = addOptions(new Command(), 'serve').exitOverride()
  command.configureOutput({ outputError: () => {} })
  return command.parse(line.split(' ').filter(Boolean), { from: 'user' }).opts()
}

describe('options', () => {
  test.each([
    ['', { cport: 11_211, memoryLimit: 64 * MIB, maxConnections: 1024, socketMode: 0o700 }],
    ['-m128 -p11212 -c 10', { memoryLimit: 128 * MIB, cport: 11_212, maxConnections: 10 }],
    ['-dMm 100000', { daemon: true, disableEvictions: true, memoryLimit: 100_000 * MIB }],
    ['--memory-limit=2g --max-item-size=2m', { memoryLimit: 2048 * MIB, maxItemSize: 2 * MIB }],
    ['-I 2097152 -vv -v -U 0', { maxItemSize: 2 * MIB, verbose: 3 }],
    ['-s /run/m.sock -a 0766', { socket: '/run/m.sock', socketMode: 0o766 }],
    ['-u memcache -P m.pid -Y users', { user: 'memcache', pidfile: 'm.pid', authFile: 'users' }],
    ['--keep a: b: --keep c:,d: -M', { keep: ['a:', 'b:', 'c:', 'd:'] }],
  ])('%s', (line, flags) => {
    expect(parse(line)).toMatchObject(flags)
  })

  test.each([
    ['', '127.0.0.1:11211'],
    ['-l 10.0.0.1:5,10.0.0.2 -p 7', '10.0.0.1:5 10.0.0.2:7'],
    ['-l 127.0.0.1 -l ::1 -l [::1]:5 -l 127.0.0.1', '127.0.0.1:11211 [::1]:11211 [::1]:5'],
    ['-l a;b', 'a:11211 b:11211'],
    ['-l *', '0.0.0.0:11211'],
    ['-l 0.0.0.0,::', '[::]:11211'],
    ['-s m.sock -p 11211 -l 127.0.0.1', ''],
    ['-s m.sock -p 0', ''],
  ])('%s listens on %s', (line, addresses) => {
    expect(tcpAddresses(parse(line)).map(addressText).join(' ')).toBe(addresses)
  })

  test('-p 0 needs a Unix socket', () => {
    expect(() => tcpAddresses(parse('-p 0 -l a:5'))).toThrow('add -s')
  })

  test('tuning options are ignored', () => {
    const flags = parse('-t 8 -f1.1 -kr -D : -o modern,idle_timeout=30 -o hashpower=20 -U 0')
    expect(ignoredOptions(flags).join()).toBe('-t,-f,-k,-r,-D,-o modern,-o hashpower=20')
    expect(idleTimeoutS(flags)).toBe(30)
  })

  test.each([
    ['-U 11211', 'over TCP'],
    ['-S', 'use -Y'],
    ['-vZ', 'use --tls-cert'],
    ['-F', 'raftcached passwd'],
    ['--disable-dumping', 'raftcached passwd'],
    ['-o modern,ssl_verify_mode=2', '--tls-ca'],
    ['-o ext_path=/d:1G', 'raise -m'],
    ['-o bogus', 'bogus is not supported'],
    ['-l notls:127.0.0.1:5', 'remove the prefix'],
    ['-l host:port', 'an address is like'],
    ['-I 32m', 'at most'],
    ['-m 0', 'at least 1 megabyte'],
    ['--keep session:*', 'not a pattern'],
    ['--keep a none', 'cannot be combined'],
  ])('%s is refused', (line, advice) => {
    expect(() => parse(line)).toThrow(advice)
  })
})

describe('memcached.conf', () => {
  const DEBIAN = `\
# Run memcached as a daemon, café
-d

logfile /var/log/memcached.log
# -vv
-m 128
-u memcache
-l 127.0.0.1
-l ::1
-P /var/run/memcached/memcached.pid
`
  const read = (text: string | Buffer) => parseConfigFile(Buffer.from(text), 'm.conf')

  test.each([
    ['--keep app#sess:', { keep: ['app#sess:'] }],
    ['--keep app#', { keep: ['app#'] }],
    ['--keep app#sess: # the sessions', { keep: ['app#sess:'] }],
    ['--keep app:# the sessions', { keep: ['app:'] }],
    ['--keep app: #sess:', { keep: ['app:'] }],
    ['-c 64#connections', { maxConnections: 64 }],
    ['-l 127.0.0.1#local', { listen: [{ host: '127.0.0.1' }] }],
    ['--keep app#sess: -c 64#connections', { keep: ['app#sess:'], maxConnections: 64 }],
    ['-b 3000 --no-cache-mode', { listenBacklog: 3_000, cacheMode: false }],
  ])('reads %j', (line, options) => {
    expect(read(line)).toEqual(options)
  })

  test('refuses an empty data directory', () => {
    expect(() => read('--data ""')).toThrow('it must not be empty')
  })

  test.each([
    ['as installed', DEBIAN],
    ['with CRLF and a byte order mark', `\ufeff${DEBIAN.replaceAll('\n', '\r\n')}`],
    ['in UTF-16', Buffer.from(`\ufeff${DEBIAN}`, 'utf16le')],
    ['in Latin-1', Buffer.from(DEBIAN, 'latin1')],
    ['with tabs and comments', DEBIAN.replaceAll(' ', '\t').replaceAll('\n', " # it's\n  ")],
    ['with quotes', DEBIAN.replace('::1', '"::1"').replace('-m 128\n', "-m'128' ")],
  ])('is read %s', (_, text) => {
    expect(read(text)).toEqual({
      logfile: '/var/log/memcached.log',
      memoryLimit: 128 * MIB,
      user: 'memcache',
      listen: [{ host: '127.0.0.1' }, { host: '::1' }],
      pidfile: '/var/run/memcached/memcached.pid',
    })
  })

  test('may have options of raftcached serve', () => {
    const flags = read('--keep a\\#b\n--keep c: d:\n--data "/srv/my cache"')
    expect(flags).toEqual({ keep: ['a#b', 'c:', 'd:'], data: '/srv/my cache' })
  })

  test.each([
    ['-m\n64', "option '-m, --memory-limit <size>' argument missing"],
    ['-m 64 MB', "'MB' is not an option"],
    ['PORT="11211"', "'PORT=11211' is not an option"],
    ['–m 64', "'–m' is not an option"],
    ['-q', "unknown option '-q'"],
    ['-S', "option '-S, --enable-sasl' is not supported: use -Y"],
    ['-l “::1”', 'the quotation mark “'],
    ['-u $USER', 'variables and commands are not expanded'],
    ['logfile', 'logfile needs a path'],
  ])('%s is an error', (line, why) => {
    expect(() => read(`# first\n${line}`)).toThrow(`m.conf: line 2: ${why}`)
  })
})
