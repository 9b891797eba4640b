/** A takeover survives a power cut. Only an emulated machine can lose what it has not synced. */
import { describe, test } from 'vitest'
import { HAS_LONG_TESTS } from '../../support/long.ts'
import { canBootWith } from './debian.ts'
import { Guest } from './guest.ts'
import { useSite } from './site.ts'

if (HAS_LONG_TESTS) {
  describe.skipIf(!canBootWith('qemu-system-x86_64'))('an emulated machine', () => {
    const { guest, switchWith, expectSessionsIn } = useSite(Guest, 50)

    test('loses nothing in a power cut after a takeover', { timeout: 900_000 }, async () => {
      await guest.run('dpkg -i /root/raftcached_*.deb; sync')
      await switchWith('')
      // The application's log must not forget what was acknowledged.
      await guest.run('systemctl kill --signal=STOP application; sync /var/log/application')
      await guest.kill()
      await guest.start()
      await expectSessionsIn('raftcached')
    })
  })
}
