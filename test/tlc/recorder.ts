/**
 * Prints the Raft trace of one seed of the store layer, one event a line. The simulation's own oracles have
 * no say: the trace ends where they stop the run.
 */
import { storeLayer } from '../../harness/sim/layers/store/layer.ts'
import { runScenario } from '../../harness/sim/run/run-scenario.ts'

const lines: string[] = []
let fail: (error: unknown) => void = () => {}
process.on('unhandledRejection', (error) => fail(error))
await runScenario(storeLayer.scenarioOf(BigInt(process.argv[2] ?? '')), {
  onStart: (onError) => {
    fail = onError
  },
  trace: (event) => lines.push(JSON.stringify(event)),
})
process.stdout.write(`${lines.join('\n')}\n`)
