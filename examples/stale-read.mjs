// Serializable reads are not linearizable. This finds the smallest proof: node examples/stale-read.mjs
import fc from 'fast-check'
import { faults, keep, linearizable, simulate } from 'skedia/testing'

const run = (schedule) => simulate(schedule, { reads: 'serializable' })
const holds = async (schedule) => linearizable(await run(schedule), { onInconclusive: 'fail' })
const property = fc.asyncProperty(faults({ kinds: ['partition'] }), holds)
const { counterexample, errorInstance } = await fc.check(property, { seed: 1 })
const [schedule] = counterexample

console.log(JSON.stringify(schedule))
console.log(errorInstance.message)
console.log(`${keep(await run(schedule), 'stale-read')}/report.html`)
