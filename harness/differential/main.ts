/** Prints one line for each generated sequence on which Skedia differs from kube-apiserver. */
import { parseArgs } from 'node:util'
import { stringifyJson } from '../../api/meta/json-text.ts'
import { findDifferences } from './search.ts'

const { values } = parseArgs({
  options: { seed: { type: 'string', default: '1' }, sequences: { type: 'string', default: '1000' } },
})
const [seed, count] = [Number(values.seed), Number(values.sequences)]
if (!Number.isInteger(seed) || !Number.isInteger(count) || count < 1)
  throw new Error('--seed must be an integer, and --sequences a positive one')
const tally = new Map<string, number>()
const onDeliberate = (name: string) => void tally.set(name, (tally.get(name) ?? 0) + 1)
let found = 0
for await (const difference of findDifferences(seed, count, onDeliberate)) {
  found += 1
  process.stdout.write(`${stringifyJson(difference)}\n`)
}
for (const [name, times] of tally) process.stderr.write(`deliberate, in ${times}: Skedia ${name}\n`)
process.stderr.write(`${found} of ${count} sequences differ otherwise\n`)
process.exitCode = found === 0 ? 0 : 1
