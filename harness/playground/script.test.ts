import * as fc from 'fast-check'
import t from 'tap'
import { runs } from '../../lib/platform/testing/runs.ts'
import {
  fragmentOf,
  manifestLengthMax,
  parseFragment,
  parseSavedRun,
  runUsMax,
  type SavedRun,
} from './script.ts'
import { generatedPlans } from './testing/generated-runs.ts'

const run: SavedRun = {
  playground: 1,
  release: '0.10.0',
  seed: 7,
  machines: 3,
  actions: [],
  endUs: 9,
  traceHash: '0badcafe',
}
const parseWith = (fields: object) => () => parseSavedRun(JSON.stringify({ ...run, ...fields }))
const parseAction = (action: object) => parseWith({ actions: [{ atUs: 1, ...action }] })

t.test('a link gives back the run that it was made from', async (t) => {
  for (const plan of await fc.sample(generatedPlans(5, 30), { numRuns: runs(20) }))
    t.strictSame(parseFragment(fragmentOf({ ...run, ...plan })), { ...run, ...plan })
  t.equal(parseFragment('#other'), undefined)
})

t.test('a link that was cut short is refused, wherever it ends', async (t) => {
  const fragment = fragmentOf(run)
  for (let length = '#run='.length; length < fragment.length - 1; length += 1)
    t.throws(() => parseFragment(fragment.slice(0, length)), /damaged or incomplete/)
})

t.test('what is too large or too long is refused', async (t) => {
  t.throws(() => parseFragment(`#run=${'A'.repeat(1_000_000)}`), /larger than 512 KiB/)
  t.throws(
    parseAction({ type: 'apply', yaml: 'x'.repeat(manifestLengthMax + 1) }),
    /at most 65,536 characters/,
  )
  t.throws(parseWith({ endUs: runUsMax + 1 }), /endUs must be a whole number/)
  t.throws(
    parseWith({ actions: Array(1001).fill({ atUs: 1, type: 'end-fault', id: 0 }) }),
    /at most 1000 actions/,
  )
})

t.test('an invalid field is named', async (t) => {
  t.throws(parseWith({ playground: 2 }), /format 2, which is that of another release/)
  t.throws(parseWith({ machines: 4 }), /machines must be 3 or 5/)
  t.throws(parseWith({ seed: 0.5 }), /seed must be a whole number/)
  t.throws(
    parseWith({ actions: [5, 4].map((atUs) => ({ atUs, type: 'end-fault', id: 0 })) }),
    /atUs must be a whole number from 5 to 9/,
  )
  t.throws(parseAction({ type: 'exec' }), /unknown type/)
  t.throws(parseAction({ type: 'command', command: { action: 'kill' } }), /unknown command/)
  t.throws(parseAction({ type: 'fault', fault: { kind: 'toString', target: 'm1' } }), /unknown kind/)
  t.throws(
    parseAction({ type: 'fault', fault: { kind: 'hung-disk', target: 'm4' } }),
    /takes only m1, m2, m3/,
  )
  t.throws(
    parseAction({ type: 'fault', fault: { kind: 'drop', target: 'm1', percent: 101 } }),
    /percent must be/,
  )
})
