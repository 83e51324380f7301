/** Prints one line for each generated sequence on which Skedia differs from kube-apiserver. */
import { parseArgs } from 'node:util'
import { isKubernetesVersion, latestVersion } from '../../api/features.ts'
import { stringifyJson } from '../../api/meta/json-text.ts'
import { findDifferences } from './search.ts'

const { values } = parseArgs({
  options: {
    seed: { type: 'string', default: '1' },
    sequences: { type: 'string', default: '1000' },
    'kubernetes-version': { type: 'string', default: latestVersion },
  },
})
const [seed, count] = [Number(values.seed), Number(values.sequences)]
if (!Number.isInteger(seed) || !Number.isInteger(count) || count < 1)
  throw new Error('--seed must be an integer, and --sequences a positive one')
const version = values['kubernetes-version']
if (!isKubernetesVersion(version)) throw new Error(`unknown --kubernetes-version ${version}`)
const tally = new Map<string, number>()
const onDeliberate = (name: string) => void tally.set(name, (tally.get(name) ?? 0) + 1)
let found = 0
for await (const difference of findDifferences({ version, seed, count }, onDeliberate)) {
  found += 1
  process.stdout.write(`${stringifyJson(difference)}\n`)
}
for (const [name, times] of tally) process.stderr.write(`deliberate, in ${times}: Skedia ${name}\n`)
process.stderr.write(`${found} of ${count} sequences differ otherwise\n`)
process.exitCode = found === 0 ? 0 : 1
