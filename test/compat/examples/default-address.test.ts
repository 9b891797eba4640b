/** Without the package, commands look for a server at the default address. */
import { describe, expect, test } from 'vitest'
import { canRunPages, hiddenStep, runPage } from '../../support/docs/transcripts.ts'

const step = (command: string) => ({ command, output: '', isHidden: false, mustFail: false })
const failing = (command: string) => ({ ...step(command), mustFail: true })
const LISTENS = hiddenStep('until nc -z 127.0.0.1 11211; do sleep 0.1; done')

async function outputsOf(steps: Parameters<typeof runPage>[1]): Promise<string[]> {
  const done = await runPage('the default address', steps)
  return done.filter(({ isHidden }) => !isHidden).map(({ output }) => output)
}

describe.skipIf(!canRunPages())('commands without an address', { timeout: 60_000 }, () => {
  test('find a server that requires a login', async () => {
    const outputs = await outputsOf([
      hiddenStep('(umask 077; echo anna:secret >users)'),
      hiddenStep('raftcached serve --data data --auth-file users >log 2>&1 &'),
      LISTENS,
      failing('raftcached status'),
      failing('raftcached client get k'),
      step('raftcached client set k v --auth-file users'),
      step('raftcached status --auth-file users'),
    ])
    const wantsLogin = expect.stringContaining('server 127.0.0.1:11211 wants a login')
    expect(outputs).toEqual([wantsLogin, wantsLogin, 'STORED', expect.stringContaining('healthy')])
  })

  test('send no password to a memcached that requires a login', async () => {
    const outputs = await outputsOf([
      hiddenStep('(umask 077; echo anna:secret >users)'),
      hiddenStep('memcached -u root -l 127.0.0.1 -Y users >log 2>&1 &'),
      LISTENS,
      failing('raftcached status --auth-file users'),
      failing('raftcached client get k --auth-file users'),
      step(
        `printf 'set auth 0 0 11\\r\\nanna secret\\r\\nstats\\r\\nquit\\r\\n' | nc 127.0.0.1 11211 | grep auth_cmds`,
      ),
    ])
    const unknown = expect.stringContaining('127.0.0.1:11211 was not recognized')
    expect(outputs).toEqual([unknown, unknown, expect.stringMatching(/^STAT auth_cmds 1\s*$/)])
  })

  test('find a server that requires TLS', async () => {
    const key = '-newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -keyout key.pem'
    const name = '-subj /CN=raftcached -addext subjectAltName=IP:127.0.0.1'
    const outputs = await outputsOf([
      hiddenStep(`openssl req -x509 ${key} ${name} -out cert.pem`),
      hiddenStep('raftcached serve --data data --tls-cert cert.pem --tls-key key.pem >log 2>&1 &'),
      LISTENS,
      failing('raftcached status'),
      step('raftcached client set k v --tls-ca cert.pem'),
    ])
    expect(outputs).toEqual([expect.stringContaining('127.0.0.1:11211 speaks TLS'), 'STORED'])
  })

  test('name the load balancer if only a server of its cluster runs', async () => {
    const outputs = await outputsOf([
      hiddenStep('raftcached addsrv --cport 7002 >log 2>&1 &'),
      hiddenStep('until nc -z 127.0.0.1 7002; do sleep 0.1; done'),
      failing('raftcached client get k'),
      hiddenStep('memcached -u root -l 127.0.0.1 &'),
      LISTENS,
      failing('raftcached status'),
    ])
    const advice = expect.stringMatching(/no load balancer .* addlb, .* --server 127.0.0.1:7002$/)
    expect(outputs).toEqual([advice, advice])
  })

  test('take a host alone for its port 11211', async () => {
    const outputs = await outputsOf([
      hiddenStep('raftcached serve --data data -l 127.0.0.2 >log 2>&1 &'),
      hiddenStep('until nc -z 127.0.0.2 11211; do sleep 0.1; done'),
      step(`printf 'set k v\\nkeys\\n' | raftcached client --server 127.0.0.2`),
    ])
    expect(outputs).toEqual(['STORED\nk'])
  })

  test('do not blame a load balancer for a program that is silent', async () => {
    const outputs = await outputsOf([
      hiddenStep(`node -e "net.createServer((s) => s.resume()).listen(11211, '127.0.0.1')" &`),
      LISTENS,
      failing('raftcached client get k --timeout 1500'),
    ])
    expect(outputs).toEqual([expect.stringContaining('127.0.0.1:11211 was not recognized')])
  })
})

test.skipIf(!canRunPages())(
  'raftcached up names each default port that another program has, and its own flag for it',
  { timeout: 60_000 },
  async () => {
    const taking = (port: number) => [
      hiddenStep(`nc -lk 127.0.0.1 ${port} >/dev/null &`),
      hiddenStep(`until nc -z 127.0.0.1 ${port}; do sleep 0.1; done`),
    ]
    const up = (flags: string) => [
      hiddenStep(`: >screen; raftcached up --servers 2 ${flags} >screen 2>&1 & UP=$!`),
      hiddenStep('until grep -q Ctrl-C screen; do sleep 0.1; done; kill $UP; wait $UP'),
      step(`grep 'another program\\|hport' screen`),
    ]
    const outputs = await outputsOf([
      ...[8000, 11_211, 12_311].flatMap(taking),
      ...up(''),
      ...up('--proxy 11311 --lbhport 8100'),
    ])
    expect(outputs).toEqual([
      expect.stringMatching(/^Note: port 11211 .* --proxy\.\nNote: port 8000 .* --lbhport\.$/),
      expect.stringMatching(/^Note: port 12311 .* --proxy\.$/),
    ])
  },
)
