import t from 'tap'
import { runWithFaults } from './random-faults.fixture.ts'

// Cluster simulations can be slow on a busy machine.
t.setTimeout(120_000)

void t.test(
  'kills, power loss, pauses and leadership transfers lose no acknowledged write or watch event',
  async (t) => {
    for (let seed = 1; seed <= 2; seed += 1) t.equal(await runWithFaults(seed, 4), undefined, `seed ${seed}`)
  },
)
