/** Imported for its effect: overwrites each released pooled buffer, so a late reader is noticed. */
import { Loan } from '../../../src/protocol/buffer-pool.ts'

const { release } = Loan.prototype

Loan.prototype.release = function (this: Loan): void {
  this.bytes.fill(0xee)
  release.call(this)
}
