/** A fresh seed for each run: real processes make a torture run unrepeatable anyway. */
import { Dice } from '../../support/random.ts'

export const dice = new Dice(Date.now())
