// Combinations of faults in virtual time: node property.mjs [BUG]
import * as fc from 'fast-check'
import { prepareControllerTest } from 'skedia'
import * as invariants from './invariants.mjs'
import { operator } from './operator.mjs'

const test = await prepareControllerTest({
  controller: operator(process.argv[2]),
  manifests: [new URL('config', import.meta.url)],
  scenario: new URL('steps', import.meta.url),
  invariants,
})
const seeds = fc.noShrink(fc.nat())
await fc.assert(fc.property(fc.subarray(test.perturbations), seeds, test.check))
console.log('held')
