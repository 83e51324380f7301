import { execFileSync } from 'node:child_process'
import { randomInt } from 'node:crypto'
import t from 'tap'
import { latestVersion } from '../../../lib/api/features.ts'
import { stringifyJson } from '../../../lib/api/meta/json-text.ts'
import { skip } from '../../../lib/platform/testing/skip.ts'
import { findKubeApiserver } from '../../e2e/kube-apiserver.ts'
import { findDifferences } from './search.ts'

const sequences = 1_000
/** Rare differences remain. At the rate in the README, chance exceeds this bound in about 1 of 500 runs. */
const differencesMax = 3
const timeout = 900_000

t.setTimeout(timeout)
void t.test('few generated sequences end differently than on kube-apiserver', { timeout }, async (t) => {
  const binary = findKubeApiserver()
  if (!binary || !execFileSync(binary, ['--version']).includes(`v${latestVersion}.`))
    return skip(t, `needs kube-apiserver ${latestVersion}`)
  const seed = randomInt(2 ** 31)
  let found = 0
  for await (const difference of findDifferences({ version: latestVersion, seed, count: sequences })) {
    found += 1
    t.comment(stringifyJson(difference))
  }
  t.ok(found <= differencesMax, `${found} of ${sequences} sequences differ with seed ${seed}`)
})
