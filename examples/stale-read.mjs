// Serializable reads are not linearizable. This finds the smallest proof: node examples/stale-read.mjs
import * as fc from 'fast-check'
import { faults, keep, linearizable, simulate } from 'skedia/testing'

const run = (schedule) => simulate(schedule, { reads: 'serializable' })
const holds = async (schedule) => linearizable(await run(schedule), { onInconclusive: 'fail' })
const property = fc.property(faults({ kinds: ['partition'] }), holds)

async function onAllRunsComplete({ counterexample: [schedule], errorInstance }) {
  console.log(JSON.stringify(schedule))
  console.log(errorInstance.message)
  console.log(`${keep(await run(schedule), 'stale-read')}/report.html`)
}

// This plugin replaces fast-check's own report, which would throw.
await fc.assert(property, { seed: 1, noDefaultPlugins: true, plugins: [() => ({ onAllRunsComplete })] })
